// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Permit.sol";

/// @title Demo dollar
/// @notice A worthless token for tests and local networks. Any account may mint it.
contract DemoDollar is ERC20Permit {
    /// @notice Deploys the token without any supply.
    constructor() ERC20("Demo Dollar", "dUSD") ERC20Permit("Demo Dollar") {}

    /// @notice Creates tokens.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    /// @notice Returns the token's decimals, as many as real dollar tokens have.
    /// @return Always 6.
    function decimals() public pure override returns (uint8) {
        return 6;
    }
}
