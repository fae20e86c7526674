// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

/// @title Many-decimals token
/// @notice Has 18 decimals.
contract ManyDecimalsToken is ERC20("Many Decimals", "MANY") {
    /// @notice Returns the token's decimals.
    /// @return Always 18.
    function decimals() public pure override returns (uint8) {
        return 18;
    }
}
