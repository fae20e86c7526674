import { chainNameAndId, DekuperError, type Network } from "@dekuper/protocol";
import { type Address, type PublicClient, toHex } from "viem";
import { isRpcRefusal, rpcFailure, rpcOrigin } from "./errors.ts";

const CONTRACTS = ["nodeRegistry", "taskRegistry", "paymentEscrow", "token", "allowanceRegistry"] as const;

/**
 * Checks that the RPC serves the market that the network file names. Throws `RPC_UNAVAILABLE`,
 * `NETWORK_MISMATCH`, `CONTRACT_MISSING` or `CHAIN_CHANGED` otherwise, in this order.
 */
export async function checkNetwork(client: PublicClient, network: Network): Promise<void> {
  const { deployment } = network;
  const contracts = CONTRACTS.filter((name) => deployment[name] !== undefined);
  const failed = (cause: unknown): never => {
    throw rpcFailure(cause, network);
  };
  const reading = Promise.all([
    client
      .request({ method: "eth_getBlockByNumber", params: [toHex(deployment.deploymentBlock), false] })
      .catch((cause) => {
        if (isRpcRefusal(cause)) return null; // the RPC has pruned the block
        throw cause;
      }),
    ...contracts.map((name) => client.getCode({ address: deployment[name] as Address })),
  ]);
  reading.catch(() => undefined); // report a wrong chain id first, since it would explain this error
  const chainId = await client.getChainId().catch(failed);
  if (chainId !== deployment.chainId) {
    throw new DekuperError(
      "NETWORK_MISMATCH",
      `The RPC serves chain ${chainId}; network ${network.name} is on ${chainNameAndId(network)}.`,
      { details: { got: chainId, expected: deployment.chainId, rpc: rpcOrigin(network.rpcUrls[0] ?? "") } },
    );
  }
  const [block, ...codes] = await reading.catch(failed);
  // A different block hash would explain missing contracts, so report that first. If the block is unavailable, report the
  // missing contract.
  const missing = contracts.find((_, index) => codes[index] === undefined || codes[index] === "0x");
  if (block !== null && block.hash !== deployment.deploymentBlockHash) {
    throw new DekuperError(
      "CHAIN_CHANGED",
      `Block ${deployment.deploymentBlock} is ${block.hash}; network ${network.name} was deployed in ${deployment.deploymentBlockHash}.`,
      {
        details: {
          block: deployment.deploymentBlock,
          got: block.hash,
          expected: deployment.deploymentBlockHash,
        },
        hint: network.local
          ? "The chain was started again: run `dekuper down`, then `dekuper up`."
          : "Point the RPC at the chain that the network file was written for.",
      },
    );
  }
  if (missing !== undefined) {
    throw new DekuperError(
      "CONTRACT_MISSING",
      `There is no contract at ${deployment[missing]} (${missing}).`,
      {
        details: { contract: missing, address: deployment[missing], chainId },
      },
    );
  }
}
