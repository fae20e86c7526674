// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

// The test runner finds tests by these names.
// solhint-disable func-name-mixedcase

import {NodeRegistry} from "../NodeRegistry.sol";
import {TaskBook} from "../TaskBook.sol";
import {TaskRegistry} from "../TaskRegistry.sol";
import {Cheats} from "./Cheats.t.sol";
import {MarketActors} from "./MarketActors.t.sol";

/// @title The rules of money
/// @notice They hold to the base unit after any sequence of calls by consumers, nodes, owners and strangers.
contract MoneyTest is Cheats {
    uint256 private constant STEPS = 1500;
    MarketActors private _actors;

    string[] private _paths = [
        "deposit",
        "withdraw",
        "order",
        "order without money",
        "order of a retired node",
        "claim that prepays",
        "claim without money",
        "complete",
        "stop",
        "stop of an abandoned lease",
        "extend",
        "extend of a lease that does not run",
        "succeed",
        "retire",
        "meddle"
    ];

    /// @notice Deploys a market with its actors.
    function setUp() public {
        _actors = new MarketActors();
    }

    /// @notice Has the fuzzer call the actors and no other contract.
    /// @return targets The actors.
    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(_actors);
    }

    /// @notice All accounts together have as much money as was deposited and not withdrawn.
    function invariant_AccountsNeverExceedTheTokenBalance() public view {
        address[7] memory accounts = _actors.accounts();
        uint256 sum = _actors.escrow().balanceOf(address(_actors.tasks()));
        for (uint256 i = 0; i < accounts.length; ++i) sum += _actors.escrow().balanceOf(accounts[i]);
        assertEq(sum, _actors.token().balanceOf(address(_actors.escrow())) - _actors.donated());
    }

    /// @notice The registry's own account in the escrow is the sum of what its leases were prepaid.
    function invariant_PrepaidMoneyIsTheSumOverLeases() public view {
        MarketActors.LeaseId[] memory ids = _actors.leases();
        uint256 sum = 0;
        for (uint256 i = 0; i < ids.length; ++i) {
            TaskRegistry.Lease memory lease = _actors.tasks().leases(ids[i].taskId, ids[i].index);
            uint256 rate = lease.ratePerHour;
            sum += rate * lease.fundedUntil / 1 hours - rate * lease.paidUntil / 1 hours;
        }
        assertEq(sum, _actors.escrow().balanceOf(address(_actors.tasks())));
    }

    /// @notice The leases' records add up to what the nodes were paid.
    function invariant_RecordedPayIsWhatNodesGot() public view {
        MarketActors.LeaseId[] memory ids = _actors.leases();
        (uint256 ofLeases, uint256 ofNodes) = (0, 0);
        for (uint256 i = 0; i < ids.length; ++i) {
            (TaskBook.Run memory run,) = _actors.tasks().run(ids[i].taskId);
            ofLeases += run.leases[ids[i].index].paid;
        }
        NodeRegistry.Row[] memory rows = _actors.tasks().nodes().list(0, type(uint8).max);
        for (uint256 i = 0; i < rows.length; ++i) ofNodes += rows[i].paid;
        assertEq(ofLeases, ofNodes);
    }

    /// @notice The rules would prove little if the actors' calls did nothing: a random walk takes every path.
    function test_ActorsReachEveryPath() public {
        bytes4[11] memory calls = [
            _actors.deposit.selector,
            _actors.withdraw.selector,
            _actors.order.selector,
            _actors.claim.selector,
            _actors.claim.selector,
            _actors.complete.selector,
            _actors.stop.selector,
            _actors.extend.selector,
            _actors.succeed.selector,
            _actors.retire.selector,
            _actors.meddle.selector
        ];
        for (uint256 i = 0; i < STEPS; ++i) {
            bytes4 call = calls[uint256(keccak256(abi.encode(i, 0))) % calls.length];
            bytes memory draws = abi.encode(keccak256(abi.encode(i, 1)), keccak256(abi.encode(i, 2)), keccak256(abi.encode(i, 3)));
            // solhint-disable-next-line avoid-low-level-calls
            (bool isTaken,) = address(_actors).call(bytes.concat(call, draws));
            assertTrue(isTaken, "an action that succeeds");
        }
        for (uint256 i = 0; i < _paths.length; ++i) assertTrue(_actors.reached(_paths[i]) > 0, _paths[i]);
    }
}
