// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {HostileToken} from "./HostileToken.sol";

/// @title Rebasing token
/// @notice Its issuer changes balances without a transfer.
contract RebasingToken is HostileToken {
    /// @notice Takes tokens from an account.
    /// @param account Loses the tokens.
    /// @param amount Token base units.
    function shrink(address account, uint256 amount) external {
        _burn(account, amount);
    }
}
