// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {Address} from "@openzeppelin/contracts/utils/Address.sol";
import {HostileToken} from "./HostileToken.sol";

/// @title Reentrant token
/// @notice Calls its victim during each transfer. It can have a balance at the victim itself.
contract ReentrantToken is HostileToken {
    using Address for address;

    address private _victim;
    bytes private _callback;

    /// @notice Makes each later transfer call the victim first.
    /// @param victim The contract to call.
    /// @param callback The call's data.
    function arm(address victim, bytes calldata callback) external {
        (_victim, _callback) = (victim, callback);
    }

    /// @notice Sends a call as this contract.
    /// @param to The contract to call.
    /// @param data The call's data.
    function act(address to, bytes calldata data) external {
        to.functionCall(data);
    }

    function _update(address from, address to, uint256 amount) internal override {
        if (_victim != address(0) && from != address(0)) _victim.functionCall(_callback);
        super._update(from, to, amount);
    }
}
