// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {MessageHashUtils} from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";
import {AllowanceRegistry} from "../AllowanceRegistry.sol";
import {Cheats} from "./Cheats.t.sol";

/// @title Accounts that open and close each other
/// @notice They also forge signatures, and remember only what both sides have agreed to.
contract AllowanceActors is Cheats {
    /// @notice The number of accounts. Their private keys are 1 to this number.
    uint256 public constant COUNT = 12;
    bytes32 private constant DOMAIN_TYPEHASH =
        keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)");
    bytes32 private constant OPEN_TYPEHASH = keccak256("Open(address parent,uint256 position,bytes32 hiddenName)");

    /// @notice The registry under test.
    AllowanceRegistry public immutable registry = new AllowanceRegistry();
    /// @notice The address of each private key.
    mapping(uint256 key => address) public accounts;
    /// @notice What the registry must hold for each account.
    mapping(address account => AllowanceRegistry.Record) public expected;
    /// @notice How often each outcome has occurred: the selector of a function that succeeded, or of an error.
    mapping(bytes4 selector => uint256) public outcomes;

    /// @notice Derives the addresses.
    constructor() {
        for (uint256 key = 1; key <= COUNT; ++key) accounts[key] = vm.addr(key);
    }

    /// @notice One account tries to open another, at times with a forged or an intercepted signature.
    /// @param seed Chooses the accounts, the name and the trick.
    function open(uint256 seed) external {
        (address parent, uint256 key, uint256 trick) = (accounts[_draw(seed, 0)], _draw(seed, 1), _draw(seed, 2));
        uint256 position = registry.countOf(parent) + (trick == 1 ? 1 : 0);
        bytes memory message = abi.encode(OPEN_TYPEHASH, trick == 2 ? address(this) : parent, position, seed);
        bytes memory signature = _sign(trick == 3 ? key + 1 : key, message);
        AllowanceRegistry.Record storage record = expected[accounts[key]];
        bool isAllowed = trick > 3 && record.parent == address(0) && !record.isClosed && !expected[parent].isClosed;
        bytes memory data = abi.encodeCall(registry.open, (accounts[key], position, bytes32(seed), signature));
        if (_send(parent, data) && isAllowed) (record.parent, record.hiddenName) = (parent, bytes32(seed));
    }

    /// @notice One account tries to close another, usually without its signature.
    /// @param seed Chooses the accounts and the signer.
    function close(uint256 seed) external {
        (address caller, address account) = (accounts[_draw(seed, 0)], accounts[_draw(seed, 1)]);
        uint256 signer = _draw(seed, 2);
        bytes memory signature = _sign(signer, abi.encode(keccak256("Close(address account)"), account));
        _send(caller, abi.encodeCall(registry.close, (account, signature)));
        if (accounts[signer] == account || caller == expected[account].parent) expected[account].isClosed = true;
    }

    function _send(address caller, bytes memory data) private returns (bool) {
        vm.prank(caller);
        // solhint-disable-next-line avoid-low-level-calls
        (bool isAccepted, bytes memory reason) = address(registry).call(data);
        ++outcomes[bytes4(isAccepted ? data : reason)];
        return isAccepted;
    }

    function _sign(uint256 key, bytes memory message) private view returns (bytes memory) {
        bytes32 domain = keccak256(abi.encode(DOMAIN_TYPEHASH, keccak256("Dekuper"), keccak256("1"), block.chainid, registry));
        (uint8 v, bytes32 r, bytes32 s) = vm.sign(key, MessageHashUtils.toTypedDataHash(domain, keccak256(message)));
        return abi.encodePacked(r, s, v);
    }

    function _draw(uint256 seed, uint256 index) private pure returns (uint256) {
        return bound(uint256(keccak256(abi.encode(seed, index))), 1, COUNT);
    }
}
