// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {HostileToken} from "./HostileToken.sol";

/// @title False-returning token
/// @notice While `isLying` is set, transfers move nothing and return false instead of reverting.
contract FalseReturningToken is HostileToken {
    /// @notice True while transfers fail without a revert.
    bool public isLying;

    /// @notice Makes transfers fail or succeed.
    /// @param isLying_ True if transfers fail from now on.
    function setLying(bool isLying_) external {
        isLying = isLying_;
    }

    /// @inheritdoc ERC20
    function transfer(address to, uint256 amount) public override returns (bool) {
        return !isLying && super.transfer(to, amount);
    }

    /// @inheritdoc ERC20
    function transferFrom(address from, address to, uint256 amount) public override returns (bool) {
        return !isLying && super.transferFrom(from, to, amount);
    }
}
