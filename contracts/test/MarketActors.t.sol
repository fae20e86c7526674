// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {MessageHashUtils} from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";
import {NodeRegistry} from "../NodeRegistry.sol";
import {PaymentEscrow} from "../PaymentEscrow.sol";
import {TaskBook} from "../TaskBook.sol";
import {TaskRegistry} from "../TaskRegistry.sol";
import {Cheats} from "./Cheats.t.sol";
import {DemoDollar} from "./DemoDollar.sol";

/// @title Actors of a market
/// @notice Three consumers, two owners with two nodes each, and a stranger. The fuzzer calls them in any order. Time passes
/// before each call, and `reached` counts what the contracts did.
contract MarketActors is Cheats {
    struct LeaseId {
        bytes32 taskId;
        uint256 index;
    }

    uint256 private constant NODES = 4;
    uint256 private constant FIRST_NODE_KEY = 0xD0;
    address private constant STRANGER = address(0xBAD);
    address private constant FEE_RECIPIENT = address(0xFEE);
    bytes32 private constant QUOTE_TYPEHASH =
        keccak256("Quote(bytes32 taskId,uint256 index,uint96 ratePerHour,uint32 expiry,uint256 nonce)");
    bytes32 private constant EXTENSION_TYPEHASH =
        keccak256("Extension(bytes32 taskId,uint256 index,uint32 endsAt,uint32 expiry)");

    /// @notice The payment token.
    DemoDollar public immutable token;
    /// @notice The market under test.
    TaskRegistry public immutable tasks;
    /// @notice Its escrow.
    PaymentEscrow public immutable escrow;

    /// @notice How often the contracts took each path.
    mapping(string path => uint256 count) public reached;
    /// @notice Tokens that reached the escrow without a deposit.
    uint256 public donated;

    mapping(bytes32 taskId => mapping(uint256 index => bool)) private _isStopped;
    address[3] private _consumers = [address(0xC1), address(0xC2), address(0xC3)];
    address[2] private _owners = [address(0xB1), address(0xB2)];
    /// @dev They belong to the private keys from FIRST_NODE_KEY on. The test runner can sign with a key, but not derive this.
    bytes[NODES] private _publicKeys = [
        bytes(
            hex"7d86781855db1b17d7ce3765816076eba7163cb9fba082bb65348f778db0e595"
            hex"e2b99adfec86f8772e562e2bed4f88382937844e0e25d53299951e3abc733de8"
        ),
        hex"7f30ea2476b399b4957509c88f77d0191afa2ff5cb7b14fd6d8e7d65aaab1193"
        hex"ca5ef7d4b231c94c3b15389a5f6311e9daff7bb67b103e9880ef4bff637acaec",
        hex"59ae134c1a41cfee81c5c2cd51ac727b4e7759552d729e07b25031df15661815"
        hex"e0c2821689a92635bd7df32296a9fc38847a414a8455218d09cda7f01e8bfc2b",
        hex"5098ff1e1d9f14fb46a210fada6c903fef0fb7b4a1dd1d9ac60a0361800b7a00"
        hex"09731141d81fc8f8084d37c6e7542006b3ee1b40d60dfe5362a5b132fd17ddc0"
    ];
    address[NODES] private _nodes;
    LeaseId[] private _leases;
    NodeRegistry private immutable _registry;
    bytes32 private immutable _domain;
    uint256 private _clock = 1_900_000_000;
    uint256 private _orders;

    /// @dev Mostly minutes pass, sometimes days.
    modifier later(uint256 wait) {
        _clock += wait % 16 == 0 ? bound(wait / 16, 1 hours, 2 days) : bound(wait / 16, 0, 20 minutes);
        vm.warp(_clock);
        _;
    }

    constructor() {
        vm.warp(_clock);
        token = new DemoDollar();
        tasks = new TaskRegistry(token, FEE_RECIPIENT, 100);
        (escrow, _registry) = (tasks.escrow(), tasks.nodes());
        _domain = keccak256(
            abi.encode(
                keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)"),
                keccak256("Dekuper"),
                keccak256("1"),
                block.chainid,
                tasks
            )
        );
        for (uint256 i = 0; i < NODES; ++i) {
            _nodes[i] = address(uint160(uint256(keccak256(_publicKeys[i]))));
            vm.prank(_nodes[i]);
            _registry.register(_publicKeys[i], _owners[i / 2], "");
        }
    }

    /// @notice Returns the leases that were ever ordered.
    /// @return Their ids.
    function leases() external view returns (LeaseId[] memory) {
        return _leases;
    }

    /// @notice Returns the accounts that can have money in the escrow, the registry's own one apart.
    /// @return all Their addresses.
    function accounts() external view returns (address[7] memory all) {
        (all[0], all[1], all[2]) = (_consumers[0], _consumers[1], _consumers[2]);
        (all[3], all[4], all[5], all[6]) = (_owners[0], _owners[1], FEE_RECIPIENT, STRANGER);
    }

    /// @notice Pays into a consumer's account.
    /// @param who Draws the consumer.
    /// @param amount Draws the amount.
    /// @param wait Draws the time that passes before.
    function deposit(uint256 who, uint256 amount, uint256 wait) external later(wait) {
        address consumer = _consumers[who % 3];
        amount = bound(amount, 1, 100_000_000);
        token.mint(address(this), amount);
        token.approve(address(escrow), amount);
        escrow.deposit(consumer, amount);
        ++reached["deposit"];
    }

    /// @notice A consumer or an owner withdraws a part of the free money.
    /// @param who Draws the account.
    /// @param amount Draws the amount.
    /// @param wait Draws the time that passes before.
    function withdraw(uint256 who, uint256 amount, uint256 wait) external later(wait) {
        address account = who % 2 == 0 ? _consumers[who / 2 % 3] : _owners[who / 2 % 2];
        amount = bound(amount, 0, escrow.balanceOf(account));
        vm.prank(account);
        escrow.withdraw(account, amount);
        if (amount > 0) ++reached["withdraw"];
    }

    /// @notice A consumer hires one to four nodes.
    /// @param who Draws the consumer and the number of nodes.
    /// @param terms Draws rate, longest duration and prepaid time.
    /// @param wait Draws the time that passes before.
    function order(uint256 who, uint256 terms, uint256 wait) external later(wait) {
        TaskBook.Order memory wanted = TaskBook.Order(
            bytes32(++_orders),
            0,
            uint32(bound(terms >> 32, 1, 2 days)),
            uint32(bound(terms >> 64, 1, 4 hours))
        );
        bytes32 taskId = tasks.taskIdOf(_consumers[who % 3], wanted);
        TaskRegistry.Quote[] memory quotes = _quotes(taskId, 1 + who % 4, uint96(bound(terms, 0, 20_000_000)));
        vm.prank(_consumers[who % 3]);
        try tasks.createTask(wanted, quotes) {
            for (uint256 i = 0; i < quotes.length; ++i) _leases.push(LeaseId(taskId, i));
            ++reached["order"];
        } catch (bytes memory reason) {
            if (bytes4(reason) == PaymentEscrow.InsufficientBalance.selector) ++reached["order without money"];
            else if (bytes4(reason) == NodeRegistry.UnknownNode.selector) ++reached["order of a retired node"];
            else revert Unexpected("an order that can be taken");
        }
    }

    /// @notice A node claims its pay.
    /// @param which Draws the lease.
    /// @param wait Draws the time that passes before.
    function claim(uint256 which, uint256 wait) external later(wait) {
        (LeaseId memory id, TaskRegistry.Lease memory lease) = _pick(which);
        if (lease.node == address(0)) return;
        vm.prank(lease.node);
        tasks.claim(id.taskId, id.index, 0);
        TaskRegistry.Lease memory next = tasks.leases(id.taskId, id.index);
        if (next.fundedUntil > lease.fundedUntil && next.fundedUntil > _clock) ++reached["claim that prepays"];
        if (next.endsAt < lease.endsAt) ++reached["claim without money"];
    }

    /// @notice A node completes its lease, with a result or without one.
    /// @param which Draws the lease.
    /// @param result The result's digest.
    /// @param wait Draws the time that passes before.
    function complete(uint256 which, bytes32 result, uint256 wait) external later(wait) {
        (LeaseId memory id, TaskRegistry.Lease memory lease) = _pick(which);
        if (lease.node == address(0) || wait % 3 == 0) return;
        vm.prank(lease.node);
        tasks.complete(id.taskId, id.index, wait % 2 == 0 ? bytes32(0) : result);
        ++reached["complete"];
    }

    /// @notice A consumer stops one or two leases of a task.
    /// @param which Draws the lease.
    /// @param wait Draws the time that passes before.
    function stop(uint256 which, uint256 wait) external later(wait) {
        (LeaseId memory id, TaskRegistry.Lease memory lease) = _pick(which);
        if (lease.node == address(0)) return;
        uint256[] memory indexes = new uint256[](2);
        (indexes[0], indexes[1]) = (id.index, wait % 4);
        vm.prank(tasks.tasks(id.taskId).consumer);
        tasks.stop(id.taskId, indexes);
        (_isStopped[id.taskId][indexes[0]], _isStopped[id.taskId][indexes[1]]) = (true, true);
        ++reached[_clock > uint256(lease.fundedUntil) + 1 days ? "stop of an abandoned lease" : "stop"];
    }

    /// @notice A consumer sends a new end that the lease's node has signed. Only a lease that is paid now takes it.
    /// @param which Draws the lease.
    /// @param more Draws the added time.
    /// @param wait Draws the time that passes before.
    function extend(uint256 which, uint256 more, uint256 wait) external later(wait) {
        (LeaseId memory id, TaskRegistry.Lease memory lease) = _pick(which);
        if (lease.node == address(0)) return;
        TaskRegistry.Extension memory extension = _extension(id, lease, uint32(bound(more, 1, 1 days)));
        bool isRunning = !_isStopped[id.taskId][id.index] && _clock < lease.fundedUntil;
        vm.prank(tasks.tasks(id.taskId).consumer);
        try tasks.extend(id.taskId, id.index, extension) {
            assertTrue(isRunning, "an extension of a running lease only");
            ++reached["extend"];
        } catch (bytes memory reason) {
            if (!isRunning) ++reached["extend of a lease that does not run"];
            else if (bytes4(reason) != NodeRegistry.UnknownNode.selector) revert Unexpected("an extension");
        }
    }

    /// @notice A node goes to the other owner, and the fee to that owner or back.
    /// @param which Draws the node.
    /// @param wait Draws the time that passes before.
    function succeed(uint256 which, uint256 wait) external later(wait) {
        (address node, address next) = (_nodes[which % NODES], _owners[which / NODES % 2]);
        vm.prank(_registry.ownerOf(node));
        _registry.nameSuccessor(node, next);
        vm.prank(next);
        _registry.takeOver(node);
        if (wait % 2 == 0) next = FEE_RECIPIENT;
        vm.prank(tasks.feeRecipient());
        tasks.nameFeeSuccessor(next);
        vm.prank(next);
        tasks.takeOverFee();
        ++reached["succeed"];
    }

    /// @notice An owner retires the last node. The other nodes keep the market going.
    /// @param wait Draws the time that passes before.
    function retire(uint256 wait) external later(wait) {
        vm.prank(_registry.ownerOf(_nodes[NODES - 1]));
        _registry.retire(_nodes[NODES - 1]);
        ++reached["retire"];
    }

    /// @notice A stranger tries every call of others, which must fail, and sends a token to the escrow without a deposit.
    /// @param which Draws the lease.
    /// @param wait Draws the time that passes before.
    function meddle(uint256 which, uint256 wait) external later(wait) {
        (LeaseId memory id,) = _pick(which);
        uint256[] memory indexes = new uint256[](1);
        indexes[0] = id.index;
        _fail(address(tasks), abi.encodeCall(tasks.claim, (id.taskId, id.index, 0)));
        _fail(address(tasks), abi.encodeCall(tasks.complete, (id.taskId, id.index, 0)));
        _fail(address(tasks), abi.encodeCall(tasks.stop, (id.taskId, indexes)));
        _fail(address(escrow), abi.encodeCall(escrow.move, (address(tasks), STRANGER, 1)));
        _fail(address(escrow), abi.encodeCall(escrow.withdraw, (STRANGER, 1)));
        _fail(address(escrow), abi.encodeCall(escrow.deposit, (address(tasks), 0)));
        _fail(address(_registry), abi.encodeCall(_registry.retire, (_nodes[0])));
        _fail(address(_registry), abi.encodeCall(_registry.nameSuccessor, (_nodes[0], STRANGER)));
        _fail(address(_registry), abi.encodeCall(_registry.takeOver, (_nodes[0])));
        _fail(address(tasks), abi.encodeCall(tasks.nameFeeSuccessor, (STRANGER)));
        _fail(address(tasks), abi.encodeCall(tasks.takeOverFee, ()));
        token.mint(address(escrow), 1);
        ++donated;
        ++reached["meddle"];
    }

    function _fail(address to, bytes memory data) private {
        vm.prank(STRANGER);
        // solhint-disable-next-line avoid-low-level-calls
        (bool isTaken,) = to.call(data);
        assertTrue(!isTaken, "a stranger's call that fails");
    }

    /// @dev Mostly one of the latest leases. There may be none yet.
    function _pick(uint256 which) private view returns (LeaseId memory id, TaskRegistry.Lease memory lease) {
        if (_leases.length == 0) return (id, lease);
        uint256 recent = _leases.length > 12 && which % 4 > 0 ? 12 : _leases.length;
        id = _leases[_leases.length - 1 - which / 4 % recent];
        lease = tasks.leases(id.taskId, id.index);
    }

    /// @dev Quotes of nodes that follow each other, each for another slot.
    function _quotes(bytes32 taskId, uint256 count, uint96 rate)
        private
        view
        returns (TaskRegistry.Quote[] memory quotes)
    {
        quotes = new TaskRegistry.Quote[](count);
        for (uint256 i = 0; i < count; ++i) {
            uint256 node = (_orders + i) % NODES;
            TaskRegistry.Quote memory quote = quotes[i];
            (quote.ratePerHour, quote.expiry) = (rate, uint32(_clock));
            quote.nonce = tasks.nonces(_nodes[node], uint192(i));
            bytes32 hash = keccak256(abi.encode(QUOTE_TYPEHASH, taskId, i, rate, quote.expiry, quote.nonce));
            (quote.r, quote.vs) = _sign(FIRST_NODE_KEY + node, MessageHashUtils.toTypedDataHash(_domain, hash));
        }
    }

    function _extension(LeaseId memory id, TaskRegistry.Lease memory lease, uint32 more)
        private
        view
        returns (TaskRegistry.Extension memory extension)
    {
        uint256 node = 0;
        while (_nodes[node] != lease.node) ++node;
        (extension.endsAt, extension.expiry) = (lease.endsAt + more, uint32(_clock));
        bytes32 hash = keccak256(abi.encode(EXTENSION_TYPEHASH, id.taskId, id.index, extension.endsAt, extension.expiry));
        (extension.r, extension.vs) = _sign(FIRST_NODE_KEY + node, MessageHashUtils.toTypedDataHash(_domain, hash));
    }

    function _sign(uint256 privateKey, bytes32 digest) private pure returns (bytes32 r, bytes32 vs) {
        uint8 v;
        bytes32 s;
        (v, r, s) = vm.sign(privateKey, digest);
        vs = bytes32((uint256(v - 27) << 255) | uint256(s));
    }
}
