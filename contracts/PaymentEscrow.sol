// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {IERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Permit.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";

/// @title Payment escrow
/// @notice Holds the money of consumers and owners: one balance of one token for each account.
/// @dev Invariant: the sum of all balances never exceeds the escrow's token balance.
/// The task registry keeps prepaid money in its own account, into which only consumers pay by their orders. So it cannot pay
/// out money that no consumer has locked.
contract PaymentEscrow is ReentrancyGuardTransient {
    using SafeERC20 for IERC20Metadata;

    struct Account {
        uint216 balance;
        uint40 openedAt;
    }

    /// @notice Decimals that the token must have: clients and nodes reckon rates with them.
    uint8 public constant DECIMALS = 6;

    /// @notice The payment token.
    IERC20Metadata public immutable token;
    /// @notice The task registry, which alone may move money between accounts.
    address public immutable taskRegistry;

    mapping(address account => Account) private _accounts;

    /// @notice Emitted when money arrives.
    /// @param account The account that was credited.
    /// @param from The address that paid.
    /// @param amount What arrived, in token base units.
    event Deposited(address indexed account, address indexed from, uint256 amount);
    /// @notice Emitted when an account's money leaves the escrow.
    /// @param account The account that was debited.
    /// @param to The address that received the tokens.
    /// @param amount Token base units.
    event Withdrawn(address indexed account, address indexed to, uint256 amount);

    /// @notice The deposit is for the zero address, from which nobody could withdraw it.
    error AccountMissing();
    /// @notice The account is a contract that does not accept the coin for gas.
    /// @param account The account to credit.
    error CoinRefused(address account);
    /// @notice The account has too little free money.
    /// @param account The account to debit.
    /// @param balance Its free money, in token base units.
    /// @param needed The amount to debit, in token base units.
    error InsufficientBalance(address account, uint256 balance, uint256 needed);
    /// @notice Only the task registry may call this function.
    /// @param caller The address that called.
    error NotTaskRegistry(address caller);
    /// @notice The account takes neither deposits nor pay: it holds prepaid money only.
    /// @param account The task registry's account.
    error ReservedAccount(address account);
    /// @notice The payment token has the wrong number of decimals.
    /// @param decimals The token's decimals.
    /// @param needed The decimals that it must have.
    error WrongDecimals(uint8 decimals, uint8 needed);

    /// @notice Deploys the escrow of the calling task registry.
    /// @param token_ The payment token. It must have 6 decimals.
    constructor(IERC20Metadata token_) {
        uint8 decimals = token_.decimals();
        if (decimals != DECIMALS) revert WrongDecimals(decimals, DECIMALS);
        token = token_;
        taskRegistry = msg.sender;
    }

    /// @notice Pays tokens into any account, and passes the call's coin on to it so that it can pay for gas.
    /// @param account The account to credit.
    /// @param amount Token base units to take from the caller. The account is credited with what arrives.
    function deposit(address account, uint256 amount) external payable {
        _deposit(account, amount);
    }

    /// @notice Does the same as `deposit`, with a signed permit (ERC-2612) in place of an earlier approval.
    /// @param account The account to credit.
    /// @param amount Token base units to take from the caller.
    /// @param deadline Unix time until which the permit is good.
    /// @param v Recovery id of the caller's signature.
    /// @param r First half of the signature.
    /// @param s Second half of the signature.
    function depositWithPermit(address account, uint256 amount, uint256 deadline, uint8 v, bytes32 r, bytes32 s)
        external
        payable
    {
        // Another account may have sent the permit first. The transfer fails if the allowance is missing.
        // solhint-disable-next-line no-empty-blocks
        try IERC20Permit(address(token)).permit(msg.sender, address(this), amount, deadline, v, r, s) {} catch {}
        _deposit(account, amount);
    }

    /// @notice Sends the caller's free money to any address.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function withdraw(address to, uint256 amount) external nonReentrant {
        _take(msg.sender, amount);
        emit Withdrawn(msg.sender, to, amount);
        token.safeTransfer(to, amount);
    }

    /// @notice Moves money between the task registry's account and another one. Only the task registry may call this.
    /// @param from The account to debit.
    /// @param to The account to credit.
    /// @param amount Token base units.
    function move(address from, address to, uint256 amount) external {
        if (msg.sender != taskRegistry) revert NotTaskRegistry(msg.sender);
        if (from == to) revert ReservedAccount(to);
        _take(from, amount);
        _give(to, amount);
    }

    /// @notice Returns an account's free money.
    /// @param account The account.
    /// @return Token base units.
    function balanceOf(address account) external view returns (uint256) {
        return _accounts[account].balance;
    }

    /// @notice Tells when an account was first credited. Its statement needs no earlier logs.
    /// @param account The account.
    /// @return Unix time; zero if it never was.
    function openedAt(address account) external view returns (uint256) {
        return _accounts[account].openedAt;
    }

    function _deposit(address account, uint256 amount) private nonReentrant {
        if (account == address(0)) revert AccountMissing();
        if (account == taskRegistry) revert ReservedAccount(account);
        uint256 before = token.balanceOf(address(this));
        token.safeTransferFrom(msg.sender, address(this), amount);
        uint256 received = token.balanceOf(address(this)) - before;
        _give(account, received);
        emit Deposited(account, msg.sender, received);
        if (msg.value == 0) return;
        // solhint-disable-next-line avoid-low-level-calls
        (bool isSent,) = account.call{value: msg.value}("");
        if (!isSent) revert CoinRefused(account);
    }

    function _give(address account, uint256 amount) private {
        Account storage found = _accounts[account];
        found.balance += SafeCast.toUint216(amount);
        // slither-disable-next-line incorrect-equality
        if (found.openedAt == 0) found.openedAt = uint40(block.timestamp);
    }

    function _take(address account, uint256 amount) private {
        uint256 balance = _accounts[account].balance;
        if (balance < amount) revert InsufficientBalance(account, balance, amount);
        unchecked {
            _accounts[account].balance = uint216(balance - amount);
        }
    }
}
