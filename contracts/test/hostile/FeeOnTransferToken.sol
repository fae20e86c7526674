// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {HostileToken} from "./HostileToken.sol";

/// @title Fee-on-transfer token
/// @notice Burns 1 % of each transfer.
contract FeeOnTransferToken is HostileToken {
    function _update(address from, address to, uint256 amount) internal override {
        bool isTransfer = from != address(0) && to != address(0);
        uint256 fee = isTransfer ? amount / 100 : 0;
        if (fee > 0) super._update(from, address(0), fee);
        super._update(from, to, amount - fee);
    }
}
