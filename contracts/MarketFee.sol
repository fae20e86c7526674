// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

/// @title Market fee
/// @notice The share of each payment that a market keeps, and who receives it. The share never changes.
abstract contract MarketFee {
    /// @notice Highest fee, in hundredths of a percent.
    uint256 public constant MAX_FEE_BPS = 500;

    /// @notice Share of each payment that goes to the fee recipient, in hundredths of a percent.
    uint256 public immutable feeBps;
    /// @notice Receives the fee. It has no other right.
    address public feeRecipient;
    /// @notice May take the fee recipient's place at any time; zero if nobody may.
    address public feeSuccessor;

    /// @notice Emitted when the fee recipient names a successor.
    /// @param successor May take over; zero if nobody may.
    event FeeSuccessorNamed(address indexed successor);
    /// @notice Emitted when the successor takes over.
    /// @param from Received the fee until now.
    /// @param to Receives it from now on.
    event FeeRecipientChanged(address indexed from, address indexed to);

    /// @notice The deployment has a fee, but no address that receives it.
    error FeeRecipientMissing();
    /// @notice The deployment's fee is above the maximum.
    /// @param feeBps The fee, in hundredths of a percent.
    /// @param maximum Highest fee, in hundredths of a percent.
    error FeeTooHigh(uint256 feeBps, uint256 maximum);
    /// @notice The caller does not receive the fee.
    /// @param caller The address that called.
    error NotFeeRecipient(address caller);
    /// @notice The fee recipient has not named the caller.
    /// @param caller The address that called.
    error NotFeeSuccessor(address caller);

    constructor(address feeRecipient_, uint256 feeBps_) {
        if (feeBps_ > MAX_FEE_BPS) revert FeeTooHigh(feeBps_, MAX_FEE_BPS);
        if (feeBps_ > 0 && feeRecipient_ == address(0)) revert FeeRecipientMissing();
        (feeRecipient, feeBps) = (feeRecipient_, feeBps_);
    }

    /// @notice Names who may receive the fee in the caller's place. Nothing changes until that account takes over.
    /// @param successor The account; zero takes an earlier naming back.
    function nameFeeSuccessor(address successor) external {
        if (msg.sender != feeRecipient) revert NotFeeRecipient(msg.sender);
        // slither-disable-next-line missing-zero-check
        feeSuccessor = successor;
        emit FeeSuccessorNamed(successor);
    }

    /// @notice Makes the named successor the fee recipient. Earlier fees stay where they are.
    function takeOverFee() external {
        if (msg.sender != feeSuccessor) revert NotFeeSuccessor(msg.sender);
        emit FeeRecipientChanged(feeRecipient, msg.sender);
        (feeRecipient, feeSuccessor) = (msg.sender, address(0));
    }
}
