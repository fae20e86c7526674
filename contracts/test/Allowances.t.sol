// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

// The test runner finds tests by these names.
// solhint-disable func-name-mixedcase

import {AllowanceRegistry} from "../AllowanceRegistry.sol";
import {AllowanceActors} from "./AllowanceActors.t.sol";
import {Cheats} from "./Cheats.t.sol";

/// @title The rules of allowances
/// @notice They hold after any sequence of calls by parents, holders and forgers.
/// @dev Sequences are short, because all twelve accounts are soon in use or closed.
contract AllowancesTest is Cheats {
    AllowanceActors private _actors;
    AllowanceRegistry private _registry;
    address[] private _accounts;

    /// @notice Deploys a registry with its actors.
    function setUp() public {
        _actors = new AllowanceActors();
        _registry = _actors.registry();
        for (uint256 key = 1; key <= _actors.COUNT(); ++key) _accounts.push(_actors.accounts(key));
    }

    /// @notice Has the fuzzer call the actors and no other contract.
    /// @return targets The actors.
    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(_actors);
    }

    /// @notice An account keeps the first parent and name that both sides agreed to. Either side can close it, and nobody else.
    /// hardhat-config: invariant.depth = 50
    function invariant_RecordsHoldOnlyWhatWasAgreed() public view {
        for (uint256 i = 0; i < _accounts.length; ++i) {
            (address parent, bool isClosed, bytes32 name) = _registry.records(_accounts[i]);
            (address agreedParent, bool wasClosed, bytes32 agreedName) = _actors.expected(_accounts[i]);
            assertTrue(parent == agreedParent && isClosed == wasClosed && name == agreedName, "the agreed record");
        }
    }

    /// @notice No account is its own ancestor, and the lists hold exactly the accounts that have a parent.
    /// hardhat-config: invariant.depth = 50
    function invariant_AllowancesFormTrees() public view {
        (uint256 listed, uint256 withParent) = (0, 0);
        for (uint256 i = 0; i < _accounts.length; ++i) {
            (address ancestor,,) = _registry.records(_accounts[i]);
            if (ancestor != address(0)) ++withParent;
            for (uint256 depth = 0; ancestor != address(0); ++depth) {
                assertTrue(depth < _accounts.length, "no cycle");
                (ancestor,,) = _registry.records(ancestor);
            }
            uint256 count = _registry.countOf(_accounts[i]);
            listed += count;
            for (uint256 position = 0; position < count; ++position) {
                (, AllowanceRegistry.Record memory record) = _registry.allowanceAt(_accounts[i], position);
                assertTrue(record.parent == _accounts[i], "listed under its parent");
            }
        }
        assertEq(listed, withParent);
    }

    /// @notice The rules would prove little if the actors' calls did nothing: a random walk meets every outcome.
    function test_ActorsReachEveryOutcome() public {
        for (uint256 seed = 0; seed < 100; ++seed) {
            _actors.open(seed);
            _actors.close(~seed);
        }
        bytes4[6] memory outcomes = [
            AllowanceRegistry.open.selector,
            AllowanceRegistry.close.selector,
            AllowanceRegistry.AccountClosed.selector,
            AllowanceRegistry.AccountInUse.selector,
            AllowanceRegistry.NotSignedBy.selector,
            AllowanceRegistry.WrongPosition.selector
        ];
        for (uint256 i = 0; i < outcomes.length; ++i) assertTrue(_actors.outcomes(outcomes[i]) > 0, "every outcome");
    }
}
