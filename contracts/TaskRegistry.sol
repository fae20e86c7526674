// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Multicall} from "@openzeppelin/contracts/utils/Multicall.sol";
import {NoncesKeyed} from "@openzeppelin/contracts/utils/NoncesKeyed.sol";
import {MarketFee} from "./MarketFee.sol";
import {NodeRegistry} from "./NodeRegistry.sol";
import {PaymentEscrow} from "./PaymentEscrow.sol";
import {TaskBook} from "./TaskBook.sol";

/// @title Task registry
/// @notice Rents nodes by the second. The clock of a lease starts with the order, the node's claims pay for time that has
/// passed, and the consumer can stop the clock at any second.
/// @dev Invariant: each lease that is not over holds `_worth(ratePerHour, paidUntil, fundedUntil)` of the registry's own
/// account in the escrow, to the base unit. No account can change the rules of a deployment.
contract TaskRegistry is EIP712, MarketFee, Multicall, NoncesKeyed, TaskBook {
    /// @param ratePerHour Price of the whole lease, in token base units per hour.
    /// @param expiry Unix time until which the quote is good.
    /// @param nonce One of the node's slots (upper 192 bits) and the slot's next number (lower 64 bits).
    /// @param r First half of the node's signature.
    /// @param vs Second half of the signature, with the recovery bit (ERC-2098).
    struct Quote {
        uint96 ratePerHour;
        uint32 expiry;
        uint256 nonce;
        bytes32 r;
        bytes32 vs;
    }

    /// @param endsAt Unix time at which the lease is to end at the latest.
    /// @param expiry Unix time until which the node's signature is good.
    /// @param r First half of the node's signature.
    /// @param vs Second half of the signature, with the recovery bit (ERC-2098).
    struct Extension {
        uint32 endsAt;
        uint32 expiry;
        bytes32 r;
        bytes32 vs;
    }

    /// @param node The hired node; zero once the lease is over.
    /// @param paidUntil Unix time up to which the node was paid.
    /// @param fundedUntil Unix time up to which money is locked for it.
    /// @param endsAt Unix time at which the lease ends at the latest.
    /// @param payee Receives the node's pay.
    /// @param ratePerHour Price of the whole lease, in token base units per hour.
    struct Lease {
        address node;
        uint32 paidUntil;
        uint32 fundedUntil;
        uint32 endsAt;
        address payee;
        uint96 ratePerHour;
    }

    /// @notice Number of this source. The contracts of release 0.1.0 are revision 1, and lack this function.
    uint256 public constant REVISION = 2;
    /// @notice Most leases of one task.
    uint256 public constant MAX_LEASES = 64;
    /// @notice Shortest time that is paid, in seconds, if the consumer stops a lease or the node delivers a result.
    uint256 public constant MIN_TIME = 1 minutes;
    /// @notice Time that a node has to claim its pay once no more money is locked for it, in seconds.
    uint256 public constant CLAIM_TIME = 1 days;

    bytes32 private constant QUOTE_TYPEHASH =
        keccak256("Quote(bytes32 taskId,uint256 index,uint96 ratePerHour,uint32 expiry,uint256 nonce)");
    bytes32 private constant EXTENSION_TYPEHASH =
        keccak256("Extension(bytes32 taskId,uint256 index,uint32 endsAt,uint32 expiry)");

    /// @notice Lists the nodes that can be hired.
    NodeRegistry public immutable nodes;
    /// @notice Holds the money.
    PaymentEscrow public immutable escrow;

    /// @notice Emitted when a consumer orders a task.
    /// @param taskId The task's id.
    /// @param consumer Pays for it.
    /// @param order What was ordered.
    event TaskCreated(bytes32 indexed taskId, address indexed consumer, Order order);
    /// @notice Emitted for each lease of a new task.
    /// @param taskId The task's id.
    /// @param node The hired node.
    /// @param payee Receives the node's pay.
    /// @param index The lease's position in the task.
    /// @param ratePerHour Price in token base units per hour.
    event LeaseStarted(
        bytes32 indexed taskId, address indexed node, address indexed payee, uint256 index, uint96 ratePerHour
    );
    /// @notice Emitted when a node is paid for time that has passed.
    /// @param taskId The task's id.
    /// @param node The paid node.
    /// @param payee Received `amount` less `fee`.
    /// @param index The lease's position in the task.
    /// @param from Unix time at which the paid time begins.
    /// @param until Unix time at which the paid time ends.
    /// @param amount What the consumer paid, in token base units.
    /// @param fee The part of `amount` that the fee recipient received.
    event LeasePaid(
        bytes32 indexed taskId,
        address indexed node,
        address indexed payee,
        uint256 index,
        uint256 from,
        uint256 until,
        uint256 amount,
        uint256 fee
    );
    /// @notice Emitted at each claim but the last.
    /// @param taskId The task's id.
    /// @param node The node that claimed.
    /// @param index The lease's position in the task.
    /// @param fundedUntil Unix time up to which money is locked now.
    /// @param checkpoint Digest of the newest checkpoint that another machine holds too, or zero.
    event LeaseClaimed(
        bytes32 indexed taskId, address indexed node, uint256 index, uint256 fundedUntil, bytes32 checkpoint
    );
    /// @notice Emitted when a lease is over: its node has ended it, or its consumer has ended an abandoned one.
    /// @param taskId The task's id.
    /// @param node The node that left.
    /// @param index The lease's position in the task.
    /// @param result Digest of the signed result statement; zero if the node left without a result.
    event LeaseCompleted(bytes32 indexed taskId, address indexed node, uint256 index, bytes32 result);
    /// @notice Emitted when a lease is made longer.
    /// @param taskId The task's id.
    /// @param node The node that agreed.
    /// @param index The lease's position in the task.
    /// @param endsAt Unix time at which the lease ends at the latest now.
    event LeaseExtended(bytes32 indexed taskId, address indexed node, uint256 index, uint256 endsAt);
    /// @notice Emitted when the consumer stops the clock of a lease.
    /// @param taskId The task's id.
    /// @param node The node that is not paid any longer.
    /// @param index The lease's position in the task.
    /// @param endsAt Unix time at which the paid time ends.
    event LeaseStopped(bytes32 indexed taskId, address indexed node, uint256 index, uint256 endsAt);

    /// @notice The lease is stopped or over, or its money or its time has run out.
    /// @param taskId The task's id.
    /// @param index The lease's position in the task.
    error LeaseNotRunning(bytes32 taskId, uint256 index);
    /// @notice The caller did not create the task.
    /// @param taskId The task's id.
    /// @param caller The address that called.
    error NotConsumer(bytes32 taskId, address caller);
    /// @notice The extension does not end after the lease.
    /// @param endsAt Unix time at which the extension ends.
    /// @param current Unix time at which the lease ends.
    error NotLonger(uint256 endsAt, uint256 current);
    /// @notice The caller or signer is not the lease's node, or the lease is over.
    /// @param taskId The task's id.
    /// @param index The lease's position in the task.
    /// @param caller The address that called.
    error NotNode(bytes32 taskId, uint256 index, address caller);
    /// @notice The order has no duration, or no prepaid time.
    /// @param duration Longest time that the leases can last, in seconds.
    /// @param prepaid Time that each lease keeps paid ahead, in seconds.
    error NothingPrepaid(uint256 duration, uint256 prepaid);
    /// @notice A quote or an extension has expired.
    /// @param index The quote's position in the order.
    /// @param expiry Unix time until which the quote was good.
    error QuoteExpired(uint256 index, uint256 expiry);
    /// @notice The consumer has sent the same order before.
    /// @param taskId The task's id.
    error TaskExists(bytes32 taskId);
    /// @notice The order has no quote, or too many.
    /// @param count The number of quotes.
    /// @param maximum Most leases of one task.
    error WrongLeaseCount(uint256 count, uint256 maximum);

    /// @notice Deploys the market: this registry, its node registry and its escrow.
    /// @param token The payment token. It must have 6 decimals.
    /// @param feeRecipient_ Receives the fee.
    /// @param feeBps_ Share of each payment that is the fee, in hundredths of a percent, at most MAX_FEE_BPS.
    constructor(IERC20Metadata token, address feeRecipient_, uint256 feeBps_)
        EIP712("Dekuper", "1")
        MarketFee(feeRecipient_, feeBps_)
    {
        nodes = new NodeRegistry();
        escrow = new PaymentEscrow(token);
    }

    /// @notice Hires all nodes that signed a quote, or none. The clock of each lease starts now.
    /// @param order What the quotes are for.
    /// @param quotes One quote for each lease, in the order of the leases.
    /// @return taskId The new task's id.
    function createTask(Order calldata order, Quote[] calldata quotes) external returns (bytes32 taskId) {
        taskId = taskIdOf(msg.sender, order);
        if (_tasks[taskId].consumer != address(0)) revert TaskExists(taskId);
        if (quotes.length == 0 || quotes.length > MAX_LEASES) revert WrongLeaseCount(quotes.length, MAX_LEASES);
        if (order.duration == 0 || order.prepaid == 0) revert NothingPrepaid(order.duration, order.prepaid);
        uint32 position = uint32(_orders[msg.sender].length);
        _tasks[taskId] = TaskRecord(msg.sender, uint32(block.timestamp), order.prepaid, position);
        _orders[msg.sender].push(order);
        emit TaskCreated(taskId, msg.sender, order);

        uint256 prepaid = 0;
        for (uint256 i = 0; i < quotes.length; ++i) prepaid += _start(taskId, i, order, quotes[i]);
        escrow.move(msg.sender, address(this), prepaid);
    }

    /// @notice Pays the calling node up to now, as far as money was locked for it, and locks the prepaid time again, as far
    /// as the consumer's free balance goes. The lease is over if there is neither.
    /// @param taskId The task's id.
    /// @param index The lease's position in the task.
    /// @param checkpoint Digest of the newest checkpoint that another machine holds too, or zero.
    function claim(bytes32 taskId, uint256 index, bytes32 checkpoint) external {
        LeaseRecord storage lease = _leaseOf(taskId, index);
        uint32 time = uint32(block.timestamp);
        uint32 fundedUntil = lease.fundedUntil;
        if (checkpoint != 0) lease.checkpoint = checkpoint;
        _pay(lease, taskId, index, Math.min(time, fundedUntil));
        // Time without locked money is unpaid for ever: the next paid second is now.
        (lease.paidUntil, lease.fundedUntil) = (time, uint32(Math.max(time, fundedUntil)));
        // A lease that was without money for a day draws nothing from a later deposit.
        if (time > fundedUntil + CLAIM_TIME) lease.endsAt = fundedUntil;
        _prepay(lease, _tasks[taskId]);
        emit LeaseClaimed(taskId, msg.sender, index, lease.fundedUntil, checkpoint);
    }

    /// @notice Pays the calling node for the last time, ends its lease and returns the rest to the consumer.
    /// @param taskId The task's id.
    /// @param index The lease's position in the task.
    /// @param result Digest of the signed result statement, or zero to leave without a result. A result is paid for at
    /// least MIN_TIME.
    function complete(bytes32 taskId, uint256 index, bytes32 result) external {
        LeaseRecord storage lease = _leaseOf(taskId, index);
        TaskRecord storage task = _tasks[taskId];
        uint256 minimum = task.startedAt + MIN_TIME;
        // A lease that ends within its first minute was stopped: the minute is paid, with or without a result.
        bool isPaidToTheSecond = result == 0 && lease.endsAt > minimum;
        uint256 time = isPaidToTheSecond ? block.timestamp : Math.max(block.timestamp, minimum);
        uint256 until = Math.min(time, lease.fundedUntil);
        uint256 rest = _worth(lease.ratePerHour, until, lease.fundedUntil);
        (lease.stage, lease.endsAt, lease.result) = (Stage.Over, uint32(until), result);
        _pay(lease, taskId, index, until);
        emit LeaseCompleted(taskId, msg.sender, index, result);
        escrow.move(address(this), task.consumer, rest);
    }

    /// @notice Lets a running lease last longer, at the same price, and locks the prepaid time again.
    /// @param taskId The task's id. The caller must have created the task.
    /// @param index The lease's position in the task.
    /// @param extension The new end, which the lease's node has signed.
    function extend(bytes32 taskId, uint256 index, Extension calldata extension) external {
        TaskRecord storage task = _ownTask(taskId);
        LeaseRecord storage lease = _leases[taskId][index];
        if (lease.stage != Stage.Running || block.timestamp >= lease.fundedUntil) revert LeaseNotRunning(taskId, index);
        if (block.timestamp > extension.expiry) revert QuoteExpired(index, extension.expiry);
        // So no signature works twice.
        if (extension.endsAt <= lease.endsAt) revert NotLonger(extension.endsAt, lease.endsAt);
        bytes32 hash = keccak256(abi.encode(EXTENSION_TYPEHASH, taskId, index, extension.endsAt, extension.expiry));
        address signer = ECDSA.recover(_hashTypedDataV4(hash), extension.r, extension.vs);
        if (signer != lease.node) revert NotNode(taskId, index, signer);
        // slither-disable-next-line unused-return
        nodes.payeeOf(signer); // Reverts for a retired node.
        lease.extended += extension.endsAt - lease.endsAt;
        lease.endsAt = extension.endsAt;
        emit LeaseExtended(taskId, signer, index, extension.endsAt);
        _prepay(lease, task);
    }

    /// @notice Stops the clock of some leases and frees the money that is locked beyond now. What a node has earned before
    /// stays locked for CLAIM_TIME; another call frees it afterwards, and ends the lease.
    /// @param taskId The task's id. The caller must have created the task.
    /// @param indexes The positions of the leases. Those that are over already are left out.
    function stop(bytes32 taskId, uint256[] calldata indexes) external {
        uint256 time = Math.max(block.timestamp, _ownTask(taskId).startedAt + MIN_TIME);
        uint256 released = 0;
        for (uint256 i = 0; i < indexes.length; ++i) {
            LeaseRecord storage lease = _leases[taskId][indexes[i]];
            if (lease.stage == Stage.Over) continue;
            uint256 fundedUntil = lease.fundedUntil;
            bool isAbandoned = block.timestamp > fundedUntil + CLAIM_TIME;
            uint256 endsAt = isAbandoned ? lease.paidUntil : Math.min(time, fundedUntil);
            released += _worth(lease.ratePerHour, endsAt, fundedUntil);
            (lease.fundedUntil, lease.endsAt) = (uint32(endsAt), uint32(endsAt));
            lease.stage = isAbandoned ? Stage.Over : Stage.Stopped;
            emit LeaseStopped(taskId, lease.node, indexes[i], endsAt);
            if (isAbandoned) emit LeaseCompleted(taskId, lease.node, indexes[i], 0);
        }
        escrow.move(address(this), msg.sender, released);
    }

    /// @notice Reads a lease.
    /// @param taskId The task's id.
    /// @param index The lease's position in the task.
    /// @return found The lease. Its node is zero if the lease is over, or never was.
    function leases(bytes32 taskId, uint256 index) external view returns (Lease memory found) {
        LeaseRecord storage lease = _leases[taskId][index];
        if (lease.stage == Stage.Over) return found;
        address payee = nodes.ownerOf(lease.node);
        return Lease(lease.node, lease.paidUntil, lease.fundedUntil, lease.endsAt, payee, lease.ratePerHour);
    }

    /// @dev Starts a lease, and returns the money to lock for it.
    function _start(bytes32 taskId, uint256 index, Order calldata order, Quote calldata quote)
        private
        returns (uint256)
    {
        if (block.timestamp > quote.expiry) revert QuoteExpired(index, quote.expiry);
        address node = _signerOf(taskId, index, quote);
        _useCheckedNonce(node, quote.nonce);
        LeaseRecord storage lease = _leases[taskId][index];
        uint32 start = uint32(block.timestamp);
        lease.node = node;
        lease.paidUntil = start;
        lease.fundedUntil = start + uint32(Math.min(order.prepaid, order.duration));
        lease.endsAt = start + order.duration;
        (lease.ratePerHour, lease.stage) = (quote.ratePerHour, Stage.Running);
        emit LeaseStarted(taskId, node, nodes.payeeOf(node), index, quote.ratePerHour);
        return _worth(quote.ratePerHour, start, lease.fundedUntil);
    }

    /// @dev Pays for the time from `lease.paidUntil` to `until`, and moves `paidUntil` there.
    function _pay(LeaseRecord storage lease, bytes32 taskId, uint256 index, uint256 until) private {
        (uint256 from, address payee) = (lease.paidUntil, nodes.ownerOf(msg.sender));
        uint256 amount = _worth(lease.ratePerHour, from, until);
        lease.paid += uint120(amount);
        lease.paidUntil = uint32(until);
        uint256 fee = (amount * feeBps) / 10_000;
        emit LeasePaid(taskId, msg.sender, payee, index, from, until, amount, fee);
        nodes.recordPay(msg.sender, amount);
        escrow.move(address(this), payee, amount - fee);
        escrow.move(address(this), feeRecipient, fee);
    }

    /// @dev Locks the prepaid time from now on, as far as the consumer's free balance goes.
    function _prepay(LeaseRecord storage lease, TaskRecord storage task) private {
        uint256 from = lease.fundedUntil;
        uint256 to = Math.min(block.timestamp + task.prepaid, lease.endsAt);
        if (to <= from) return;
        uint256 free = escrow.balanceOf(task.consumer);
        if (_worth(lease.ratePerHour, from, to) > free) to = from + (free * 1 hours) / lease.ratePerHour;
        if (to <= block.timestamp) lease.endsAt = uint32(to);
        lease.fundedUntil = uint32(to);
        escrow.move(task.consumer, address(this), _worth(lease.ratePerHour, from, to));
    }

    function _leaseOf(bytes32 taskId, uint256 index) private view returns (LeaseRecord storage lease) {
        lease = _leases[taskId][index];
        if (msg.sender != lease.node || lease.stage == Stage.Over) revert NotNode(taskId, index, msg.sender);
    }

    function _ownTask(bytes32 taskId) private view returns (TaskRecord storage task) {
        task = _tasks[taskId];
        if (msg.sender != task.consumer) revert NotConsumer(taskId, msg.sender);
    }

    function _signerOf(bytes32 taskId, uint256 index, Quote calldata quote) private view returns (address) {
        bytes32 hash =
            keccak256(abi.encode(QUOTE_TYPEHASH, taskId, index, quote.ratePerHour, quote.expiry, quote.nonce));
        return ECDSA.recover(_hashTypedDataV4(hash), quote.r, quote.vs);
    }

    /// @dev Reckons from absolute times, so that the parts of a time are worth exactly as much as the whole.
    function _worth(uint256 ratePerHour, uint256 from, uint256 until) private pure returns (uint256) {
        return (ratePerHour * until) / 1 hours - (ratePerHour * from) / 1 hours;
    }
}
