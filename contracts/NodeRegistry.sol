// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";

/// @title Node registry
/// @notice Lists the nodes that sell compute: their keys, their owners, and what they were paid so far.
/// @dev The task registry deploys this contract and is the only one that may record pay. What a node offers is its own
/// word: clients read it, no contract does.
contract NodeRegistry {
    /// @param owner Receives the node's pay and may retire it. Only its own successor can take its place.
    /// @param isRetired True once the owner has retired the node. It never becomes false again.
    /// @param seenAt Unix time of the node's last announcement.
    /// @param paid Total pay of all its leases, in token base units, fees included.
    /// @param publicKey The node's secp256k1 public key, 64 bytes. It is also the node's libp2p identity.
    /// @param offer What the node sells, as clients read it.
    struct Node {
        address owner;
        bool isRetired;
        uint40 seenAt;
        uint128 paid;
        bytes publicKey;
        bytes offer;
    }

    /// @param node The node's chain address.
    /// @param seenAt Unix time of its last announcement; 0 if its owner has retired it.
    /// @param paid Total pay of all its leases, in token base units, fees included.
    struct Row {
        address node;
        uint40 seenAt;
        uint128 paid;
    }

    /// @notice Longest offer, in bytes.
    uint256 public constant MAX_OFFER = 2048;

    /// @notice The task registry that pays the nodes.
    address public immutable taskRegistry;

    mapping(address node => Node) private _nodes;
    address[] private _list;
    /// @notice The account that may take over a node from its owner at any time; zero if nobody may.
    mapping(address node => address) public successorOf;
    /// @notice Whether an account has owned a node before its current owner.
    mapping(address node => mapping(address account => bool)) public hasOwned;

    /// @notice Emitted once for each node.
    /// @param node The node's chain address.
    /// @param owner The address that receives its pay.
    /// @param publicKey The node's secp256k1 public key, 64 bytes.
    event NodeRegistered(address indexed node, address indexed owner, bytes publicKey);
    /// @notice Emitted at each sign of life.
    /// @param node The node's chain address.
    /// @param offer The new offer; empty if the last one still holds.
    event NodeAnnounced(address indexed node, bytes offer);
    /// @notice Emitted when the owner retires a node.
    /// @param node The node's chain address.
    event NodeRetired(address indexed node);
    /// @notice Emitted when an owner names a successor.
    /// @param node The node's chain address.
    /// @param successor May take over; zero if nobody may.
    event SuccessorNamed(address indexed node, address indexed successor);
    /// @notice Emitted when the successor takes over.
    /// @param node The node's chain address.
    /// @param owner Receives the node's pay from now on.
    event OwnerChanged(address indexed node, address indexed owner);

    /// @notice The node has registered before.
    /// @param node The node's chain address.
    error AlreadyRegistered(address node);
    /// @notice The caller does not own the node.
    /// @param node The node's chain address.
    /// @param caller The address that called.
    error NotOwner(address node, address caller);
    /// @notice The node's owner has not named the caller.
    /// @param node The node's chain address.
    /// @param caller The address that called.
    error NotSuccessor(address node, address caller);
    /// @notice Only the task registry may call this function.
    /// @param caller The address that called.
    error NotTaskRegistry(address caller);
    /// @notice The offer is too long.
    /// @param length The offer's length, in bytes.
    /// @param maximum Longest offer, in bytes.
    error OfferTooLong(uint256 length, uint256 maximum);
    /// @notice The registration names no owner.
    error OwnerMissing();
    /// @notice The node has not registered, or its owner has retired it.
    /// @param node The node's chain address.
    error UnknownNode(address node);
    /// @notice The public key does not belong to the caller's address.
    /// @param caller The address that called.
    error WrongPublicKey(address caller);

    /// @notice Deploys the node registry of the calling task registry.
    constructor() {
        taskRegistry = msg.sender;
    }

    /// @notice Registers the caller as a node, once. The node's own key signs this call, so no other account can send it.
    /// @param publicKey The caller's secp256k1 public key: 64 bytes, without the leading 0x04.
    /// @param owner Receives the node's pay, and may retire the node.
    /// @param offer What the node sells, at most MAX_OFFER bytes.
    function register(bytes calldata publicKey, address owner, bytes calldata offer) external {
        if (publicKey.length != 64 || address(uint160(uint256(keccak256(publicKey)))) != msg.sender) {
            revert WrongPublicKey(msg.sender);
        }
        if (owner == address(0)) revert OwnerMissing();
        Node storage node = _nodes[msg.sender];
        if (node.owner != address(0)) revert AlreadyRegistered(msg.sender);
        (node.owner, node.publicKey) = (owner, publicKey);
        _list.push(msg.sender);
        emit NodeRegistered(msg.sender, owner, publicKey);
        announce(offer);
    }

    /// @notice Shows that the calling node is alive, and replaces its offer.
    /// @param offer The new offer, at most MAX_OFFER bytes; empty to keep the last one.
    function announce(bytes calldata offer) public {
        Node storage node = _find(msg.sender);
        if (offer.length > MAX_OFFER) revert OfferTooLong(offer.length, MAX_OFFER);
        node.seenAt = uint40(block.timestamp);
        if (offer.length > 0) node.offer = offer;
        emit NodeAnnounced(msg.sender, offer);
    }

    /// @notice Retires a node for ever: its quotes become void, and no consumer can hire it again. Leases that run go on.
    /// @param node The node's chain address. The caller must be its owner.
    function retire(address node) external {
        if (msg.sender != _nodes[node].owner) revert NotOwner(node, msg.sender);
        _nodes[node].isRetired = true;
        emit NodeRetired(node);
    }

    /// @notice Names who may own a node in the caller's place. Nothing changes until that account takes over.
    /// @param node The node's chain address. The caller must be its owner.
    /// @param successor The account; zero takes an earlier naming back.
    function nameSuccessor(address node, address successor) external {
        if (msg.sender != _nodes[node].owner) revert NotOwner(node, msg.sender);
        successorOf[node] = successor;
        emit SuccessorNamed(node, successor);
    }

    /// @notice Makes the named successor a node's owner. It gets all further pay, also that of leases that run.
    /// @param node The node's chain address.
    function takeOver(address node) external {
        if (msg.sender != successorOf[node]) revert NotSuccessor(node, msg.sender);
        delete successorOf[node];
        hasOwned[node][_nodes[node].owner] = true;
        _nodes[node].owner = msg.sender;
        emit OwnerChanged(node, msg.sender);
    }

    /// @notice Adds to a node's total pay. Only the task registry may call this.
    /// @param node The node's chain address.
    /// @param amount The pay, in token base units.
    function recordPay(address node, uint256 amount) external {
        if (msg.sender != taskRegistry) revert NotTaskRegistry(msg.sender);
        _nodes[node].paid += uint128(amount);
    }

    /// @notice Returns the address that is paid for a node. Only nodes that can be hired have one.
    /// @param node The node's chain address.
    /// @return The address of the node's owner.
    function payeeOf(address node) external view returns (address) {
        Node storage found = _find(node);
        if (found.isRetired) revert UnknownNode(node);
        return found.owner;
    }

    /// @notice Returns a node's owner, also if the node is retired.
    /// @param node The node's chain address.
    /// @return The owner; zero for an unknown node.
    function ownerOf(address node) external view returns (address) {
        return _nodes[node].owner;
    }

    /// @notice Reads nodes in full.
    /// @param nodes The chain addresses to look up.
    /// @return details The nodes, in the same order. An unknown address has no owner.
    function read(address[] calldata nodes) external view returns (Node[] memory details) {
        details = new Node[](nodes.length);
        for (uint256 i = 0; i < nodes.length; ++i) details[i] = _nodes[nodes[i]];
    }

    /// @notice Reads the short rows of many nodes. 5,000 of them fit in one call.
    /// @param first The position of the first row, in the order of registration.
    /// @param count The number of rows wanted.
    /// @return rows The rows from `first` on; fewer than `count` at the end of the list.
    function list(uint256 first, uint256 count) external view returns (Row[] memory rows) {
        rows = new Row[](Math.min(count, Math.saturatingSub(_list.length, first)));
        for (uint256 i = 0; i < rows.length; ++i) {
            address node = _list[first + i];
            Node storage found = _nodes[node];
            rows[i] = Row(node, found.isRetired ? 0 : found.seenAt, found.paid);
        }
    }

    function _find(address node) private view returns (Node storage found) {
        found = _nodes[node];
        if (found.owner == address(0)) revert UnknownNode(node);
    }
}
