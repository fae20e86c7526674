// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

/// @title No-return token
/// @notice Its functions return nothing, as those of the first dollar tokens.
contract NoReturnToken {
    /// @notice The token's decimals.
    uint8 public constant decimals = 6; // solhint-disable-line const-name-snakecase
    /// @notice Token base units of each account.
    mapping(address account => uint256) public balanceOf;
    /// @notice Token base units that a spender may take from an owner.
    mapping(address owner => mapping(address spender => uint256)) public allowance;

    /// @notice Creates tokens.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function mint(address to, uint256 amount) external {
        balanceOf[to] += amount;
    }

    /// @notice Allows a spender to take tokens from the caller.
    /// @param spender May take the tokens.
    /// @param amount Token base units.
    function approve(address spender, uint256 amount) external {
        allowance[msg.sender][spender] = amount;
    }

    /// @notice Sends tokens of the caller.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function transfer(address to, uint256 amount) external {
        balanceOf[msg.sender] -= amount;
        balanceOf[to] += amount;
    }

    /// @notice Sends tokens of an owner who has allowed it.
    /// @param from Owns the tokens.
    /// @param to Receives the tokens.
    /// @param amount Token base units.
    function transferFrom(address from, address to, uint256 amount) external {
        allowance[from][msg.sender] -= amount;
        balanceOf[from] -= amount;
        balanceOf[to] += amount;
    }
}
