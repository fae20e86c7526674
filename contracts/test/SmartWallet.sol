// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.39;

import {IERC1271} from "@openzeppelin/contracts/interfaces/IERC1271.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";

/// @title Smart wallet
/// @notice A multisig for tests, which accepts a message once all its signers have signed it.
contract SmartWallet is IERC1271 {
    uint256 private constant SIGNATURE_BYTES = 65;
    address[] private _signers;

    /// @notice Deploys a wallet.
    /// @param signers The keys whose signatures it needs, concatenated in this order.
    constructor(address[] memory signers) {
        _signers = signers;
    }

    /// @inheritdoc IERC1271
    function isValidSignature(bytes32 hash, bytes calldata signature) external view returns (bytes4) {
        for (uint256 i = 0; i < _signers.length; ++i) {
            if (ECDSA.recover(hash, signature[i * SIGNATURE_BYTES:(i + 1) * SIGNATURE_BYTES]) != _signers[i]) return 0;
        }
        return IERC1271.isValidSignature.selector;
    }
}
