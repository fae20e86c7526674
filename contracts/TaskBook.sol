// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";

/// @title Task book
/// @notice What the task registry keeps of each task, for ever. Clients read runs here, so they need no logs.
abstract contract TaskBook {
    /// @dev A stopped lease is paid up to its end, which lies ahead only in its first minute.
    enum Stage {
        Over,
        Running,
        Stopped
    }

    /// @param specDigest Salted digest of the task's spec. The salt makes each order unique.
    /// @param label The run's name, hidden with a key of the consumer's. The contract does not read it.
    /// @param duration Longest time that the leases can last without an extension, in seconds.
    /// @param prepaid Time that each lease keeps paid ahead, in seconds.
    struct Order {
        bytes32 specDigest;
        bytes32 label;
        uint32 duration;
        uint32 prepaid;
    }

    /// @param consumer Created the task and pays for it.
    /// @param startedAt Unix time of the order.
    /// @param prepaid Time that each lease keeps paid ahead, in seconds.
    struct Task {
        address consumer;
        uint32 startedAt;
        uint32 prepaid;
    }

    /// @dev A task, and the position of its order among those of its consumer.
    struct TaskRecord {
        address consumer;
        uint32 startedAt;
        uint32 prepaid;
        uint32 position;
    }

    /// @param node The hired node.
    /// @param paidUntil Unix time up to which the node was paid.
    /// @param fundedUntil Unix time up to which money is locked for it.
    /// @param endsAt Unix time at which the lease ends at the latest, or at which its paid time has ended.
    /// @param ratePerHour Price of the whole lease, in token base units per hour.
    /// @param paid What the consumer has paid so far, in token base units. No rate and time can overflow it.
    /// @param extended Time that extensions have added, in seconds.
    /// @param stage Whether the clock runs. No money is locked for a lease that is over.
    /// @param checkpoint Digest of the newest checkpoint that a claim has named, or zero.
    /// @param result Digest of the signed result statement, or zero.
    struct LeaseRecord {
        address node;
        uint32 paidUntil;
        uint32 fundedUntil;
        uint32 endsAt;
        uint96 ratePerHour;
        uint120 paid;
        uint32 extended;
        Stage stage;
        bytes32 checkpoint;
        bytes32 result;
    }

    /// @param taskId The task's id.
    /// @param consumer Created the task; zero if there is no such task.
    /// @param startedAt Unix time of the order.
    /// @param order What was ordered.
    /// @param leases All its leases, also those that are over.
    struct Run {
        bytes32 taskId;
        address consumer;
        uint32 startedAt;
        Order order;
        LeaseRecord[] leases;
    }

    mapping(bytes32 taskId => TaskRecord) internal _tasks;
    mapping(bytes32 taskId => mapping(uint256 index => LeaseRecord)) internal _leases;
    mapping(address consumer => Order[]) internal _orders;

    /// @notice Reads a task.
    /// @param taskId The task's id.
    /// @return The task. Its consumer is zero if there is no such task.
    function tasks(bytes32 taskId) external view returns (Task memory) {
        TaskRecord storage task = _tasks[taskId];
        return Task(task.consumer, task.startedAt, task.prepaid);
    }

    /// @notice Tells how much time extensions have added to a lease.
    /// @param taskId The task's id.
    /// @param index The lease's position in the task.
    /// @return The time, in seconds.
    function extensionOf(bytes32 taskId, uint256 index) external view returns (uint32) {
        return _leases[taskId][index].extended;
    }

    /// @notice Reads a task with its order and its leases.
    /// @param taskId The task's id.
    /// @return found The run. Its consumer is zero if there is no such task.
    /// @return time Unix time of the block that was read.
    function run(bytes32 taskId) public view returns (Run memory found, uint256 time) {
        TaskRecord storage task = _tasks[taskId];
        (found.taskId, found.consumer, found.startedAt, time) = (taskId, task.consumer, task.startedAt, block.timestamp);
        if (task.consumer == address(0)) return (found, time);
        found.order = _orders[task.consumer][task.position];
        uint256 count = 0;
        while (_leases[taskId][count].node != address(0)) ++count;
        found.leases = new LeaseRecord[](count);
        for (uint256 i = 0; i < count; ++i) found.leases[i] = _leases[taskId][i];
    }

    /// @notice Reads the runs of a consumer, oldest first.
    /// @param consumer Has ordered them.
    /// @param first The position of the first run.
    /// @param count The number of runs wanted.
    /// @return found The runs from `first` on; fewer than `count` at the end of the list.
    /// @return time Unix time of the block that was read.
    function runsOf(address consumer, uint256 first, uint256 count)
        external
        view
        returns (Run[] memory found, uint256 time)
    {
        Order[] storage orders = _orders[consumer];
        found = new Run[](Math.min(count, Math.saturatingSub(orders.length, first)));
        for (uint256 i = 0; i < found.length; ++i) (found[i],) = run(taskIdOf(consumer, orders[first + i]));
        time = block.timestamp;
    }

    /// @notice Computes a task's id before the order is sent.
    /// @param consumer Sends the order.
    /// @param order The order.
    /// @return The id, which no other order of this or another deployment has.
    function taskIdOf(address consumer, Order memory order) public view returns (bytes32) {
        return keccak256(abi.encode(block.chainid, address(this), consumer, order));
    }
}
