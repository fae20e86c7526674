import {
  encodeNodeOffer,
  extensionTypedData,
  type NodeOffer,
  nodeRegistryAbi,
  quoteTypedData,
  registryPublicKey,
  signedExtension,
  signedQuote,
  taskRegistryAbi,
} from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import { sendAs, type TestChain } from "./chain.ts";

/** A node that is registered on the chain, but does not run. */
export type Operator = Awaited<ReturnType<typeof registerNode>>;

/** One H100 and 16 vCPUs for 2 dollars an hour and GPU. */
export function anOffer(change: Partial<NodeOffer> = {}): NodeOffer {
  return {
    name: "gpu.farm",
    addresses: ["/ip4/127.0.0.1/tcp/0"],
    region: "Berlin, DE",
    isolation: "user-namespace",
    machines: [{ gpus: 1, gpuModel: "H100", vCpus: 16, memoryMiB: 65_536, storageMiB: 102_400, count: 2 }],
    rates: { gpuHour: 2_000_000n, vCpuHour: 100_000n },
    ...change,
  };
}

/** Registers a node of an owner. */
export async function registerNode(chain: TestChain, owner: Address, offer: NodeOffer = anOffer()) {
  const account = await chain.account();
  const { network } = chain;
  const { deployment } = network;
  const signer = account.key.account;
  let slot = 0n;
  const nodes = { address: deployment.nodeRegistry, abi: nodeRegistryAbi };
  const tasks = { address: deployment.taskRegistry, abi: taskRegistryAbi };
  const call = (contract: object, functionName: string, args: readonly unknown[]) =>
    sendAs(network, signer, { ...contract, functionName, args });
  const registerGas = await call(nodes, "register", [
    registryPublicKey(signer.publicKey),
    owner,
    encodeNodeOffer(offer),
  ]);
  return {
    ...account,
    registerGas,
    announce: (newOffer: NodeOffer) => call(nodes, "announce", [encodeNodeOffer(newOffer)]),
    quote: async (
      taskId: Hex,
      ratePerHour: bigint,
      change: { expiry?: number; index?: number; nonce?: bigint | undefined } = {},
    ) => {
      // The head of a chain that mines on demand may be minutes old.
      const next = () => account.market.publicClient.getBlock({ blockTag: "pending" });
      const expiry = change.expiry ?? Number((await next()).timestamp) + 60;
      const terms = {
        taskId,
        index: change.index ?? 0,
        ratePerHour,
        expiry,
        nonce: change.nonce ?? slot++ << 64n,
      };
      return signedQuote(terms, await signer.signTypedData(quoteTypedData(deployment, terms)));
    },
    extension: async (taskId: Hex, endsAt: number, index = 0) => {
      const terms = { taskId, index, endsAt, expiry: endsAt };
      return signedExtension(terms, await signer.signTypedData(extensionTypedData(deployment, terms)));
    },
    claim: (taskId: Hex, checkpoint: Hex = zeroHash) => call(tasks, "claim", [taskId, 0n, checkpoint]),
    complete: (taskId: Hex, result: Hex = zeroHash, index = 0) =>
      call(tasks, "complete", [taskId, BigInt(index), result]),
  };
}
