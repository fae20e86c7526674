// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

// ERC-2612 has chosen the name DOMAIN_SEPARATOR.
// solhint-disable func-name-mixedcase
// USDC reverts with these strings.
// solhint-disable gas-custom-errors, reason-string

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {MessageHashUtils} from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";
import {SignatureChecker} from "@openzeppelin/contracts/utils/cryptography/SignatureChecker.sol";
import {Nonces} from "@openzeppelin/contracts/utils/Nonces.sol";

/// @title A token with the permits of USDC
/// @notice For tests. It has `version()` 2 and no `eip712Domain()`, and asks accounts with code by ERC-1271. Any account
/// may mint it, pause it and blacklist others.
contract UsdcLike is ERC20, Nonces {
    bytes32 private constant DOMAIN_TYPEHASH =
        keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)");
    bytes32 private constant PERMIT_TYPEHASH =
        keccak256("Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)");

    bool private _isPaused;
    mapping(address account => bool) private _isBlacklisted;

    /// @notice The permit has expired, or another account has signed it.
    error InvalidPermit();

    /// @notice Deploys the token without any supply.
    constructor() ERC20("USD Coin", "USDC") {}

    /// @notice Creates tokens.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    /// @notice Suspends or resumes all transfers, approvals and permits.
    /// @param isPaused True to suspend them.
    function setPaused(bool isPaused) external {
        _isPaused = isPaused;
    }

    /// @notice Keeps an account from sending and receiving.
    /// @param account The account.
    function blacklist(address account) external {
        _isBlacklisted[account] = true;
    }

    /// @notice Approves by a signature (ERC-2612).
    /// @param owner Has signed.
    /// @param spender May take the tokens.
    /// @param value Token base units.
    /// @param deadline Unix time until which the permit is good.
    /// @param v Recovery id of the signature.
    /// @param r First half of the signature.
    /// @param s Second half of the signature.
    function permit(address owner, address spender, uint256 value, uint256 deadline, uint8 v, bytes32 r, bytes32 s)
        external
    {
        bytes32 hash = keccak256(abi.encode(PERMIT_TYPEHASH, owner, spender, value, _useNonce(owner), deadline));
        hash = MessageHashUtils.toTypedDataHash(DOMAIN_SEPARATOR(), hash);
        if (block.timestamp > deadline) revert InvalidPermit();
        if (!SignatureChecker.isValidSignatureNow(owner, hash, abi.encodePacked(r, s, v))) revert InvalidPermit();
        _approve(owner, spender, value);
    }

    /// @notice Returns the hash of the signatures' domain.
    /// @return The hash by EIP-712.
    function DOMAIN_SEPARATOR() public view returns (bytes32) {
        (bytes32 nameHash, bytes32 versionHash) = (keccak256(bytes(name())), keccak256(bytes(version())));
        return keccak256(abi.encode(DOMAIN_TYPEHASH, nameHash, versionHash, block.chainid, address(this)));
    }

    /// @notice Returns the version of the signatures' domain.
    /// @return Always "2".
    function version() public pure returns (string memory) {
        return "2";
    }

    /// @notice Returns the token's decimals.
    /// @return Always 6.
    function decimals() public pure override returns (uint8) {
        return 6;
    }

    function _update(address from, address to, uint256 amount) internal override {
        require(!_isPaused, "Pausable: paused");
        require(!_isBlacklisted[from] && !_isBlacklisted[to], "Blacklistable: account is blacklisted");
        super._update(from, to, amount);
    }

    function _approve(address owner, address spender, uint256 value, bool emitEvent) internal override {
        require(!_isPaused, "Pausable: paused");
        super._approve(owner, spender, value, emitEvent);
    }
}
