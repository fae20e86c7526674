// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";

/// @title Allowance registry
/// @notice Records which accounts are allowances (sub-accounts) of which others, their encrypted names, and which are closed.
/// It has no owner, holds no money and calls no other contract, so it can be added to a running market.
/// @dev Invariants: an account has at most one parent and one name, both accounts agreed to them, and they never change.
/// No account is its own ancestor. A closed account stays closed, and opens no more allowances.
/// Signatures are checked with ECDSA alone, so code on a key (EIP-7702) can neither forge nor veto them.
contract AllowanceRegistry is EIP712 {
    struct Record {
        address parent;
        bool isClosed;
        bytes32 hiddenName;
    }

    /// @notice A key that an account has replaced, and the encrypted secret from which that key's allowances are derived.
    struct FormerKey {
        address account;
        bytes32 hiddenRoot;
    }

    bytes32 private constant OPEN_TYPEHASH = keccak256("Open(address parent,uint256 position,bytes32 hiddenName)");
    bytes32 private constant CLOSE_TYPEHASH = keccak256("Close(address account)");
    bytes32 private constant FORMER_KEY_TYPEHASH = keccak256("FormerKey(uint256 position,address account,bytes32 hiddenRoot)");

    /// @notice Each account's parent, state and encrypted name. The parent is zero if the account was never opened here.
    mapping(address account => Record) public records;
    // Slither misses that these two are written through storage pointers.
    // slither-disable-next-line uninitialized-state
    mapping(address parent => address[]) private _allowances;
    // slither-disable-next-line uninitialized-state
    mapping(address account => FormerKey[]) private _formerKeys;

    /// @notice Emitted when an account becomes an allowance.
    /// @param account The allowance.
    /// @param parent The account that opened it.
    /// @param hiddenName Its encrypted name.
    event Opened(address indexed account, address indexed parent, bytes32 hiddenName);
    /// @notice Emitted once, when an account is closed.
    /// @param account The allowance.
    event Closed(address indexed account);
    /// @notice Emitted when an account notes a key that it has replaced.
    /// @param account The new key.
    /// @param formerKey The replaced key, which has not confirmed this.
    event FormerKeyAdded(address indexed account, address indexed formerKey);

    /// @notice A closed account can neither open an allowance nor become one.
    /// @param account The closed account.
    error AccountClosed(address account);
    /// @notice The account cannot become an allowance: it is the caller, or already has a parent or allowances.
    /// @param account The account.
    error AccountInUse(address account);
    /// @notice The account has not signed these arguments.
    /// @param account The account whose signature is needed.
    error NotSignedBy(address account);
    /// @notice The position is not the end of the list, usually because another transaction came first.
    /// @param position The position in the call.
    /// @param next The length of the list.
    error WrongPosition(uint256 position, uint256 next);

    /// @notice Deploys an empty registry.
    constructor() EIP712("Dekuper", "1") {}

    /// @notice Makes an account an allowance of the caller.
    /// @param account The allowance, which has signed `Open`.
    /// @param position The number of allowances that the caller has opened so far. Clients derive the account's key from it.
    /// @param hiddenName The allowance's encrypted name.
    /// @param signature The account's EIP-712 signature, 65 bytes.
    function open(address account, uint256 position, bytes32 hiddenName, bytes calldata signature) external {
        address[] storage list = _allowances[msg.sender];
        Record storage record = records[account];
        if (position != list.length) revert WrongPosition(position, list.length);
        if (records[msg.sender].isClosed) revert AccountClosed(msg.sender);
        if (record.isClosed) revert AccountClosed(account);
        // Only an account without allowances can get a parent, which rules out cycles.
        if (account == msg.sender || record.parent != address(0) || _allowances[account].length != 0) {
            revert AccountInUse(account);
        }
        _checkSignature(account, abi.encode(OPEN_TYPEHASH, msg.sender, position, hiddenName), signature);
        (record.parent, record.hiddenName) = (msg.sender, hiddenName);
        list.push(account);
        emit Opened(account, msg.sender, hiddenName);
    }

    /// @notice Closes an account for ever. Closing it again does nothing. This stops no lease and moves no money.
    /// @dev The account need not have been opened here, so allowances that predate the registry can be closed too.
    /// @param account The allowance.
    /// @param signature The account's EIP-712 signature of `Close`, which anybody may submit. Its parent needs none.
    function close(address account, bytes calldata signature) external {
        Record storage record = records[account];
        if (msg.sender != record.parent) _checkSignature(account, abi.encode(CLOSE_TYPEHASH, account), signature);
        if (record.isClosed) return;
        record.isClosed = true;
        emit Closed(account);
    }

    /// @notice Stores an account's note of a key that it has replaced, so that it can find that key's allowances.
    /// @dev The note grants no rights. Anybody may submit it, because after a theft either key may be without gas.
    /// @param account The new key, which has signed `FormerKey`.
    /// @param position The number of its notes so far, which prevents a replay.
    /// @param formerKey The note.
    /// @param signature The account's EIP-712 signature, 65 bytes.
    function addFormerKey(address account, uint256 position, FormerKey calldata formerKey, bytes calldata signature)
        external
    {
        FormerKey[] storage list = _formerKeys[account];
        if (position != list.length) revert WrongPosition(position, list.length);
        _checkSignature(account, abi.encode(FORMER_KEY_TYPEHASH, position, formerKey), signature);
        list.push(formerKey);
        emit FormerKeyAdded(account, formerKey.account);
    }

    /// @notice Counts the allowances that an account has opened.
    /// @param parent The account.
    /// @return Their number, including closed ones.
    function countOf(address parent) external view returns (uint256) {
        return _allowances[parent].length;
    }

    /// @notice Returns one of an account's allowances.
    /// @param parent The account.
    /// @param position Zero for the oldest. Reverts unless it is below `countOf(parent)`.
    /// @return account The allowance.
    /// @return record Its parent, state and encrypted name.
    function allowanceAt(address parent, uint256 position) external view returns (address account, Record memory record) {
        account = _allowances[parent][position];
        record = records[account];
    }

    /// @notice Returns an account's notes of the keys that it has replaced.
    /// @param account The account.
    /// @return The notes, oldest first.
    function formerKeysOf(address account) external view returns (FormerKey[] memory) {
        return _formerKeys[account];
    }

    function _checkSignature(address account, bytes memory message, bytes calldata signature) private view {
        if (ECDSA.recover(_hashTypedDataV4(keccak256(message)), signature) != account) revert NotSignedBy(account);
    }
}
