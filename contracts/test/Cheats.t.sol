// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

/// @title Cheat codes
/// @notice The functions of Hardhat's test runner that these tests use. They are those of Foundry.
interface ICheats {
    /// @notice Signs a digest.
    /// @param privateKey The signer's private key.
    /// @param digest The digest.
    /// @return v Recovery id.
    /// @return r First half of the signature.
    /// @return s Second half of the signature.
    function sign(uint256 privateKey, bytes32 digest) external pure returns (uint8 v, bytes32 r, bytes32 s);

    /// @notice Derives an address.
    /// @param privateKey The account's private key.
    /// @return account Its address.
    function addr(uint256 privateKey) external pure returns (address account);

    /// @notice Sends the next call as another account.
    /// @param sender The account.
    function prank(address sender) external;

    /// @notice Sets the block's timestamp.
    /// @param time Unix time.
    function warp(uint256 time) external;
}

/// @title Base of the Solidity tests
/// @notice Cheat codes and assertions.
abstract contract Cheats {
    // solhint-disable-next-line const-name-snakecase
    ICheats internal constant vm = ICheats(address(uint160(uint256(keccak256("hevm cheat code")))));

    /// @notice Two values differ that must be equal.
    /// @param left One value.
    /// @param right The other value.
    error NotEqual(uint256 left, uint256 right);
    /// @notice A call succeeded that must fail, or the other way round.
    /// @param what What was expected.
    error Unexpected(string what);

    function assertEq(uint256 left, uint256 right) internal pure {
        if (left != right) revert NotEqual(left, right);
    }

    function assertTrue(bool isTrue, string memory what) internal pure {
        if (!isTrue) revert Unexpected(what);
    }

    /// @dev Maps a random value into `[min, max]`.
    function bound(uint256 value, uint256 min, uint256 max) internal pure returns (uint256) {
        return min + value % (max - min + 1);
    }
}
