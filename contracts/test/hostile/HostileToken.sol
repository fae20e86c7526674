// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

/// @title Hostile token
/// @notice The part of the hostile tokens that is like any other token. Any account may mint them.
abstract contract HostileToken is ERC20("Hostile Dollar", "hUSD") {
    /// @notice Creates tokens.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    /// @notice Returns the token's decimals, as many as the market asks for.
    /// @return Always 6.
    function decimals() public pure override returns (uint8) {
        return 6;
    }
}
