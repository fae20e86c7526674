import { DekuperError, type Deployment, LOCAL_CHAIN_IDS, rpcFaultOf } from "@dekuper/protocol";
import { BlockNotFoundError, type PublicClient } from "viem";
import { type ChainReader, rpcUnavailableError } from "./reader.ts";

/**
 * Checks that every RPC that answers serves the deployment's chain. The errors `NETWORK_MISMATCH`,
 * `CONTRACT_MISSING` and `CHAIN_CHANGED` are final. After `RPC_UNAVAILABLE` (no RPC answers), the caller can
 * try again.
 */
export async function checkNetwork(reader: ChainReader, deployment: Deployment): Promise<void> {
  const results = await Promise.allSettled(
    reader.rpcs.map(({ url, client }) => checkRpc(url, client, deployment)),
  );
  const failures = results.filter((result) => result.status === "rejected").map(({ reason }) => reason);
  const final = failures.find((error) => error instanceof DekuperError && !error.retryable);
  if (final !== undefined) throw final;
  if (failures.length === results.length) throw rpcUnavailableError(results.length, failures[0]);
}

async function checkRpc(url: string, client: PublicClient, deployment: Deployment): Promise<void> {
  const chainId = await client.getChainId();
  if (chainId !== deployment.chainId)
    throw new DekuperError(
      "NETWORK_MISMATCH",
      `The RPC serves chain ${chainId}, the network file names ${deployment.chainId}.`,
      { details: { rpc: redactRpcUrl(url), got: chainId, expected: deployment.chainId } },
    );
  await checkDeploymentBlock(client, deployment);
  for (const [name, address] of [
    ["TaskRegistry", deployment.taskRegistry],
    ["NodeRegistry", deployment.nodeRegistry],
  ] as const) {
    const code = await client.getCode({ address });
    if (code === undefined || code === "0x")
      throw new DekuperError("CONTRACT_MISSING", `There is no ${name} at ${address}.`, {
        details: { rpc: redactRpcUrl(url), address },
      });
  }
}

/**
 * Checks the hash of the block in which the contracts were deployed, which identifies the chain. The block can be missing
 * because a development chain was restarted, the RPC has pruned it, or the RPC is still syncing (`RPC_UNAVAILABLE`).
 */
async function checkDeploymentBlock(client: PublicClient, deployment: Deployment): Promise<void> {
  const { chainId, deploymentBlock, deploymentBlockHash } = deployment;
  const block = await client.getBlock({ blockNumber: BigInt(deploymentBlock) }).catch((error: unknown) => {
    if (error instanceof BlockNotFoundError) return undefined;
    if (rpcFaultOf(error) === "refused") return "pruned";
    throw error;
  });
  if (block === "pruned") return;
  if (block === undefined && !LOCAL_CHAIN_IDS.has(chainId)) {
    if ((await client.getBlockNumber()) >= deploymentBlock) return;
    throw new DekuperError("RPC_UNAVAILABLE", `The RPC has no block ${deploymentBlock} yet.`, {
      details: { block: deploymentBlock },
    });
  }
  if (block?.hash !== deploymentBlockHash)
    throw new DekuperError(
      "CHAIN_CHANGED",
      `Block ${deploymentBlock} has ${block === undefined ? "vanished" : "another hash"}: this is not the chain of the deployment.`,
      { details: { block: deploymentBlock, got: block?.hash, expected: deploymentBlockHash } },
    );
}

/** Strips the path and query from an RPC URL, because they often contain an API key. */
export function redactRpcUrl(url: string): string {
  return new URL(url).origin;
}
