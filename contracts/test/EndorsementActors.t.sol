// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {EndorsementRegistry} from "../EndorsementRegistry.sol";
import {NodeRegistry} from "../NodeRegistry.sol";
import {Cheats} from "./Cheats.t.sol";

/// @title Endorsers and owners
/// @notice They act at random, and keep a model that counts handovers, which the node registry does not.
contract EndorsementActors is Cheats {
    struct Subject {
        address owner;
        uint256 handovers;
        bool isRetired;
    }

    struct Expected {
        address owner;
        uint256 handovers;
        uint256 expiresAt;
        bool isRevoked;
    }

    /// @notice The number of endorsers, and of subjects.
    uint256 public constant COUNT = 3;
    /// @notice The registry under test.
    EndorsementRegistry public immutable registry;

    NodeRegistry private immutable _nodes = new NodeRegistry();
    uint256 private _clock = 1_800_000_000;
    mapping(address subject => Subject) private _subjects;
    mapping(address endorser => mapping(address subject => Expected)) private _expected;

    constructor() {
        registry = new EndorsementRegistry(_nodes);
    }

    /// @notice Lets some time pass, and takes one random step.
    /// @param seed Chooses the step and its accounts.
    function act(uint256 seed) external {
        bytes32 dice = keccak256(abi.encode(seed, _clock));
        _clock += uint8(dice[0]) % 4;
        vm.warp(_clock);
        (address endorser, address subject) = (accountAt(uint8(dice[1])), accountAt(uint8(dice[2])));
        uint256 step = uint8(dice[3]) % 32;
        if (step < 18) _endorse(endorser, subject, step < 14, uint40(_clock + 1 + uint8(dice[4]) % 32));
        else if (step < 22) _revoke(endorser, subject);
        else _changeNode(uint8(dice[2]), address(uint160(0x100 + uint256(uint8(dice[4])) % 4)), step == 31);
    }

    /// @notice Returns what the model expects of an entry.
    /// @param endorser The endorser.
    /// @param subject The node or account.
    /// @return status Its status.
    /// @return owner The endorsed owner; zero for an account.
    function expected(address endorser, address subject)
        external
        view
        returns (EndorsementRegistry.Status status, address owner)
    {
        (Expected memory entry, Subject memory node) = (_expected[endorser][subject], _subjects[subject]);
        owner = entry.owner;
        if (entry.expiresAt == 0) status = EndorsementRegistry.Status.None;
        else if (entry.isRevoked) status = EndorsementRegistry.Status.Revoked;
        else if (owner != address(0) && node.isRetired) status = EndorsementRegistry.Status.Retired;
        else if (owner != address(0) && node.handovers > entry.handovers) status = EndorsementRegistry.Status.ChangedHands;
        else if (block.timestamp >= entry.expiresAt) status = EndorsementRegistry.Status.Expired;
        else status = EndorsementRegistry.Status.Active;
    }

    /// @notice Returns one of the accounts, each of which is both endorser and subject.
    /// @param index Any number.
    /// @return The account.
    function accountAt(uint256 index) public pure returns (address) {
        return address(uint160(uint256(keccak256(_publicKey(index)))));
    }

    function _endorse(address endorser, address subject, bool isNode, uint40 expiresAt) private {
        Subject memory node = _subjects[subject];
        bool isAllowed = node.owner != address(0) && !node.isRetired && !_nodes.hasOwned(subject, node.owner);
        vm.prank(endorser);
        if (isNode) {
            try registry.endorseNode(subject, node.owner, expiresAt, "") {
                assertTrue(isAllowed, "a refusal");
            } catch {
                return assertTrue(!isAllowed, "an endorsement");
            }
        } else {
            registry.endorseAccount(subject, expiresAt, "");
        }
        _expected[endorser][subject] = Expected(isNode ? node.owner : address(0), node.handovers, expiresAt, false);
    }

    function _revoke(address endorser, address subject) private {
        if (_expected[endorser][subject].expiresAt == 0) return;
        _expected[endorser][subject].isRevoked = true;
        vm.prank(endorser);
        registry.revoke(subject, "");
    }

    function _changeNode(uint256 index, address owner, bool retires) private {
        address subject = accountAt(index);
        Subject storage node = _subjects[subject];
        vm.prank(node.owner == address(0) ? subject : node.owner);
        if (node.owner == address(0)) {
            _nodes.register(_publicKey(index), owner, "");
            node.owner = owner;
        } else if (retires) {
            _nodes.retire(subject);
            node.isRetired = true;
        } else {
            _nodes.nameSuccessor(subject, owner);
            vm.prank(owner);
            _nodes.takeOver(subject);
            node.owner = owner;
            ++node.handovers;
        }
    }

    /// @dev The node registry only hashes a key, so it need not be on the curve.
    function _publicKey(uint256 index) private pure returns (bytes memory) {
        return abi.encode(index % COUNT, 1);
    }
}
