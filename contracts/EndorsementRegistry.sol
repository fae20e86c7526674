// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {NodeRegistry} from "./NodeRegistry.sol";

/// @title Endorsement registry
/// @notice Lets anybody vouch for nodes and accounts. Users choose whose endorsements count for them.
/// It has no owner, holds no money and only reads the node registry, so it can be added to a running market.
/// @dev Invariants: only an endorser writes its entries and its list. An endorsement that has ended stays ended until its
/// endorser renews it. An account's endorsement never becomes a node's. Lists only grow, and name no address twice.
contract EndorsementRegistry {
    /// @notice Whether an endorsement holds, or why not. If several reasons apply, the first one here is reported.
    enum Status {
        None,
        Active,
        Revoked,
        Retired,
        ChangedHands,
        Expired
    }

    /// @param owner The node's owner when it was endorsed; zero if the subject was endorsed as an account.
    /// @param expiresAt Unix time from which the endorsement no longer holds; 0 if there never was one.
    /// @param changedAt Unix time of the last endorsement or revocation.
    /// @param isRevoked True from a revocation until the next endorsement.
    /// @param note The endorser's remark on that last change.
    struct Entry {
        address owner;
        uint40 expiresAt;
        uint40 changedAt;
        bool isRevoked;
        string note;
    }

    struct Row {
        address endorser;
        address subject;
        Status status;
        Entry entry;
    }

    /// @notice Longest note, in bytes.
    uint256 public constant MAX_NOTE = 128;

    /// @notice The market's node registry.
    NodeRegistry public immutable nodes;

    mapping(address endorser => mapping(address subject => Entry)) private _entries;
    mapping(address endorser => address[]) private _subjects;
    mapping(address subject => address[]) private _endorsers;

    /// @notice Emitted at each endorsement and renewal.
    /// @param endorser The account that vouches.
    /// @param subject The node or account.
    /// @param owner The node's owner; zero for an account.
    /// @param expiresAt Unix time from which the endorsement no longer holds.
    /// @param note The endorser's remark.
    event Endorsed(address indexed endorser, address indexed subject, address indexed owner, uint40 expiresAt, string note);
    /// @notice Emitted at each revocation.
    /// @param endorser The account that no longer vouches.
    /// @param subject The node or account.
    /// @param note The reason.
    event Revoked(address indexed endorser, address indexed subject, string note);

    /// @notice The endorsement would already have expired.
    /// @param expiresAt The Unix time in the call.
    error ExpiryPassed(uint40 expiresAt);
    /// @notice The caller has never endorsed the subject.
    /// @param subject The node or account.
    error NotEndorsed(address subject);
    /// @notice The note is too long.
    /// @param length The note's length, in bytes.
    /// @param maximum Longest note, in bytes.
    error NoteTooLong(uint256 length, uint256 maximum);
    /// @notice The node does not belong to the owner in the call.
    /// @param node The node's chain address.
    /// @param owner Its actual owner.
    error OtherOwner(address node, address owner);
    /// @notice The node has returned to a former owner. It can be endorsed once an account that never owned it takes over.
    /// @param node The node's chain address.
    /// @param owner Its owner.
    error ReturnedToOwner(address node, address owner);

    /// @notice Deploys an empty registry.
    /// @param nodeRegistry The market's node registry, of any revision.
    constructor(NodeRegistry nodeRegistry) {
        nodes = nodeRegistry;
    }

    /// @notice Vouches for a node until it changes hands or is retired. Replaces the caller's earlier entry for it.
    /// @param node The chain address of a node that is registered and not retired.
    /// @param owner The owner that the caller has checked. The call fails if another one has taken over meanwhile.
    /// @param expiresAt Unix time from which the endorsement no longer holds.
    /// @param note A public remark, at most MAX_NOTE bytes.
    function endorseNode(address node, address owner, uint40 expiresAt, string calldata note) external {
        address actual = nodes.payeeOf(node);
        if (actual != owner) revert OtherOwner(node, actual);
        // The node registry records only an owner's first handover, so a second one could not end this endorsement.
        if (_hasHandedOver(node, owner)) revert ReturnedToOwner(node, owner);
        _endorse(node, owner, expiresAt, note);
    }

    /// @notice Vouches for an account, such as a lab's member, but for no node at its address. Replaces the caller's earlier entry.
    /// @param account The account.
    /// @param expiresAt Unix time from which the endorsement no longer holds.
    /// @param note A public remark, at most MAX_NOTE bytes.
    function endorseAccount(address account, uint40 expiresAt, string calldata note) external {
        _endorse(account, address(0), expiresAt, note);
    }

    /// @notice Revokes the caller's endorsement. One that has already ended can be revoked too, to warn those who relied on it.
    /// @param subject The node or account.
    /// @param note The public reason, at most MAX_NOTE bytes.
    function revoke(address subject, string calldata note) external {
        Entry storage entry = _entries[msg.sender][subject];
        if (entry.expiresAt == 0) revert NotEndorsed(subject);
        entry.isRevoked = true;
        _annotate(entry, note);
        emit Revoked(msg.sender, subject, note);
    }

    /// @notice Reads what one endorser says about some subjects. Nobody else can raise the cost of this call.
    /// @param endorser The endorser.
    /// @param subjects The nodes or accounts.
    /// @return rows One for each subject, in the same order.
    function read(address endorser, address[] calldata subjects) external view returns (Row[] memory rows) {
        rows = new Row[](subjects.length);
        for (uint256 i = 0; i < rows.length; ++i) rows[i] = _row(endorser, subjects[i]);
    }

    /// @notice Reads a page of an endorser's entries, including those that have ended.
    /// @param endorser The endorser.
    /// @param first The position of the first row, in the order of first endorsement.
    /// @param count The number of rows wanted.
    /// @return rows The rows from `first` on; fewer than `count` at the end of the list.
    /// @return total The length of the list.
    function listByEndorser(address endorser, uint256 first, uint256 count)
        external
        view
        returns (Row[] memory rows, uint256 total)
    {
        total = _subjects[endorser].length;
        rows = new Row[](Math.min(count, Math.saturatingSub(total, first)));
        for (uint256 i = 0; i < rows.length; ++i) rows[i] = _row(endorser, _subjects[endorser][first + i]);
    }

    /// @notice Reads a page of all entries about a subject. Anybody can lengthen this list, so base decisions on `read`.
    /// @param subject The node or account.
    /// @param first The position of the first row, in the order of first endorsement.
    /// @param count The number of rows wanted.
    /// @return rows The rows from `first` on; fewer than `count` at the end of the list.
    /// @return total The length of the list.
    function listBySubject(address subject, uint256 first, uint256 count)
        external
        view
        returns (Row[] memory rows, uint256 total)
    {
        total = _endorsers[subject].length;
        rows = new Row[](Math.min(count, Math.saturatingSub(total, first)));
        for (uint256 i = 0; i < rows.length; ++i) rows[i] = _row(_endorsers[subject][first + i], subject);
    }

    function _endorse(address subject, address owner, uint40 expiresAt, string calldata note) private {
        if (expiresAt <= block.timestamp) revert ExpiryPassed(expiresAt);
        Entry storage entry = _entries[msg.sender][subject];
        if (entry.expiresAt == 0) {
            _subjects[msg.sender].push(subject);
            _endorsers[subject].push(msg.sender);
        }
        (entry.owner, entry.expiresAt, entry.isRevoked) = (owner, expiresAt, false);
        _annotate(entry, note);
        emit Endorsed(msg.sender, subject, owner, expiresAt, note);
    }

    function _annotate(Entry storage entry, string calldata note) private {
        if (bytes(note).length > MAX_NOTE) revert NoteTooLong(bytes(note).length, MAX_NOTE);
        (entry.changedAt, entry.note) = (uint40(block.timestamp), note);
    }

    function _row(address endorser, address subject) private view returns (Row memory) {
        Entry memory entry = _entries[endorser][subject];
        return Row(endorser, subject, _status(subject, entry), entry);
    }

    function _status(address subject, Entry memory entry) private view returns (Status) {
        if (entry.expiresAt == 0) return Status.None;
        if (entry.isRevoked) return Status.Revoked;
        if (entry.owner != address(0)) {
            if (_isRetired(subject)) return Status.Retired;
            if (_hasHandedOver(subject, entry.owner)) return Status.ChangedHands;
        }
        return block.timestamp < entry.expiresAt ? Status.Active : Status.Expired;
    }

    /// @dev A registered node has a payee until it is retired. Reading the flag itself would also load the node's whole offer.
    function _isRetired(address node) private view returns (bool) {
        // slither-disable-next-line unused-return
        try nodes.payeeOf(node) {
            return false;
        } catch {
            return true;
        }
    }

    /// @dev Stays true if the node returns to that owner. Revision 1 lacks `hasOwned`, and its nodes never change hands.
    /// Starving the call of gas gains nothing: the remaining 1/64 of its cost is too little to return.
    function _hasHandedOver(address node, address owner) private view returns (bool) {
        try nodes.hasOwned(node, owner) returns (bool hasOwned) {
            return hasOwned;
        } catch {
            return false;
        }
    }
}
