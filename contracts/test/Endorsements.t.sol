// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

// The test runner finds tests by these names.
// solhint-disable func-name-mixedcase

import {EndorsementRegistry} from "../EndorsementRegistry.sol";
import {Cheats} from "./Cheats.t.sol";
import {EndorsementActors} from "./EndorsementActors.t.sol";

/// @title The rules of endorsements
/// @notice They hold after any sequence of endorsements, revocations, registrations, handovers and retirements.
/// @dev Sequences are short, because the nodes are soon retired or back with a former owner.
contract EndorsementsTest is Cheats {
    EndorsementActors private _actors;
    EndorsementRegistry private _registry;
    address[] private _accounts;

    /// @notice Deploys a registry with its actors.
    function setUp() public {
        _actors = new EndorsementActors();
        _registry = _actors.registry();
        delete _accounts;
        for (uint256 i = 0; i < _actors.COUNT(); ++i) _accounts.push(_actors.accountAt(i));
    }

    /// @notice Has the fuzzer call the actors and no other contract.
    /// @return targets The actors.
    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(_actors);
    }

    /// @notice An endorsement holds exactly until it expires or is revoked, or its node is retired or handed over even once.
    /// It keeps its kind, and each of the two lists names it once.
    /// hardhat-config: invariant.depth = 50
    function invariant_EntriesMatchTheModel() public view {
        _checkEntries();
    }

    /// @notice The rule would prove little if the actors' calls did nothing: random walks meet every status.
    function test_ActorsReachEveryStatus() public {
        uint256 seen = 0;
        for (uint256 seed = 0; seed < 1000 && seen != 0x3f; ++seed) {
            if (seed % 50 == 0) setUp();
            _actors.act(seed);
            seen |= _checkEntries();
        }
        assertEq(seen, 0x3f);
    }

    function _checkEntries() private view returns (uint256 statusBits) {
        for (uint256 i = 0; i < _accounts.length; ++i) {
            EndorsementRegistry.Row[] memory rows = _registry.read(_accounts[i], _accounts);
            (uint256 given, uint256 received) = (0, 0);
            for (uint256 j = 0; j < rows.length; ++j) {
                (EndorsementRegistry.Status status, address owner) = _actors.expected(_accounts[i], _accounts[j]);
                assertTrue(rows[j].status == status && rows[j].entry.owner == owner, "the model's entry");
                statusBits |= 1 << uint256(status);
                if (status != EndorsementRegistry.Status.None) ++given;
                (status,) = _actors.expected(_accounts[j], _accounts[i]);
                if (status != EndorsementRegistry.Status.None) ++received;
            }
            (, uint256 total) = _registry.listByEndorser(_accounts[i], 0, 0);
            assertEq(total, given);
            (, total) = _registry.listBySubject(_accounts[i], 0, 0);
            assertEq(total, received);
        }
    }
}
