// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {HostileToken} from "./HostileToken.sol";

/// @title Freezing token
/// @notice Its issuer can freeze accounts, as issuers of large dollar tokens can. It has a `permit` that always reverts.
contract FreezingToken is HostileToken {
    /// @notice True for accounts that can neither send nor receive.
    mapping(address account => bool) public isFrozen;

    /// @notice The account can neither send nor receive.
    /// @param account The frozen account.
    error AccountFrozen(address account);
    /// @notice The token accepts no permits.
    error PermitRefused();

    /// @notice Freezes or thaws an account.
    /// @param account The account.
    /// @param isFrozen_ True to freeze it.
    function setFrozen(address account, bool isFrozen_) external {
        isFrozen[account] = isFrozen_;
    }

    /// @notice Always reverts.
    function permit(address, address, uint256, uint256, uint8, bytes32, bytes32) external pure {
        revert PermitRefused();
    }

    function _update(address from, address to, uint256 amount) internal override {
        if (isFrozen[from]) revert AccountFrozen(from);
        if (isFrozen[to]) revert AccountFrozen(to);
        super._update(from, to, amount);
    }
}
