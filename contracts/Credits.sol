// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Permit.sol";

/// @title Credits
/// @notice A payment token for groups that barter hours. Only its deployer issues it, and nobody can take it away.
contract Credits is ERC20Permit {
    /// @notice The only account that can create credits.
    address public immutable issuer;

    /// @notice The caller is not the issuer.
    /// @param caller The address that called.
    error NotIssuer(address caller);

    /// @notice Deploys the token without any supply.
    constructor() ERC20("Dekuper Credits", "credits") ERC20Permit("Dekuper Credits") {
        issuer = msg.sender;
    }

    /// @notice Creates credits.
    /// @param to Receives them.
    /// @param amount Token base units.
    function issue(address to, uint256 amount) external {
        if (msg.sender != issuer) revert NotIssuer(msg.sender);
        _mint(to, amount);
    }

    /// @notice Returns the decimals that the market needs.
    /// @return Always 6.
    function decimals() public pure override returns (uint8) {
        return 6;
    }
}
