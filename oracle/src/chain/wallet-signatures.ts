import { rpcFaultOf } from "@dekuper/protocol";
import {
  type Address,
  encodeDeployData,
  encodeFunctionData,
  erc6492SignatureValidatorAbi,
  erc6492SignatureValidatorByteCode,
  type Hex,
  isErc6492Signature,
  type PublicClient,
  pad,
  parseAbi,
  size,
  toHex,
} from "viem";

const erc1271Abi = parseAbi([
  "function isValidSignature(bytes32 hash, bytes signature) view returns (bytes4)",
]);
const ERC1271_VALID = pad("0x1626ba7e", { dir: "right" });
const ERC6492_VALID = "0x01";
/** The sender of a signature chooses the factory, and with it the code that the RPC runs. */
const MAX_SIMULATION_GAS = 10_000_000;

/** Tells whether a signature includes the call that deploys its wallet (ERC-6492). */
export const isCounterfactual = (signature: Hex): boolean =>
  size(signature) > 32 && isErc6492Signature(signature);

/**
 * Asks a contract wallet whether it has signed a hash (ERC-1271). A wallet that does not exist yet is deployed within the
 * call. Unlike viem's `verifyHash`, this throws when the RPC fails, so that an outage does not pass for a wrong signature.
 */
export async function isSignedByWallet(
  client: PublicClient,
  wallet: Address,
  hash: Hex,
  signature: Hex,
): Promise<boolean> {
  const validator = {
    abi: erc6492SignatureValidatorAbi,
    bytecode: erc6492SignatureValidatorByteCode,
  } as const;
  const [call, valid] = isCounterfactual(signature)
    ? [
        {
          data: encodeDeployData({ ...validator, args: [wallet, hash, signature] }),
          gas: toHex(MAX_SIMULATION_GAS),
        },
        ERC6492_VALID,
      ]
    : [{ to: wallet, data: encodeFunctionData({ abi: erc1271Abi, args: [hash, signature] }) }, ERC1271_VALID];
  try {
    // A plain `eth_call`, because viem's `call` would fetch any URL that a revert names (EIP-3668).
    return (await client.request({ method: "eth_call", params: [call, "latest"] })) === valid;
  } catch (error) {
    if (rpcFaultOf(error) === "reverted") return false;
    throw error;
  }
}
