import { encodeNodeOffer, type Network, nodeRegistryAbi, registryPublicKey } from "@dekuper/protocol";
import { encodeFunctionData, type Hex, toHex } from "viem";
import { generatePrivateKey, type PrivateKeyAccount, privateKeyToAccount } from "viem/accounts";
import { DEV_DEPLOYER, rpc } from "../devnet/market/src/chain.ts";

/** Registrations in one block. */
const PER_BLOCK = 1_000;
const GAS = 580_000;

/** A node that is on the chain, without a daemon. */
export interface RegisteredNode {
  readonly key: Hex;
  readonly account: PrivateKeyAccount;
}

/**
 * Registers nodes on anvil, each in its own name. All offer 8 GPUs cheaply, at an address where nobody answers. The chain must
 * have large blocks, and not mine by itself meanwhile.
 */
export async function registerNodes(
  rpcUrl: string,
  { deployment }: Network,
  count: number,
  addressOf: (index: number) => string = () => "/ip4/127.0.0.1/tcp/0",
): Promise<RegisteredNode[]> {
  const nodes = Array.from({ length: count }, () => {
    const key = generatePrivateKey();
    return { key, account: privateKeyToAccount(key) };
  });
  await rpc(rpcUrl, "anvil_autoImpersonateAccount", [true]);
  for (let first = 0; first < count; first += PER_BLOCK) {
    // The new accounts have no coin.
    await rpc(rpcUrl, "anvil_setNextBlockBaseFeePerGas", ["0x0"]);
    await sendAll(
      rpcUrl,
      nodes.slice(first, first + PER_BLOCK).map(({ account }, at) => ({
        from: account.address,
        to: deployment.nodeRegistry,
        gas: toHex(GAS),
        gasPrice: "0x0",
        data: encodeFunctionData({
          abi: nodeRegistryAbi,
          functionName: "register",
          args: [registryPublicKey(account.publicKey), DEV_DEPLOYER.address, offerAt(addressOf(first + at))],
        }),
      })),
    );
    await rpc(rpcUrl, "evm_mine", []);
  }
  await rpc(rpcUrl, "anvil_autoImpersonateAccount", [false]);
  return nodes;
}

const offerAt = (address: string) =>
  encodeNodeOffer({
    name: "nobody",
    addresses: [address],
    isolation: "user-namespace",
    machines: [
      {
        gpus: 8,
        gpuModel: "NVIDIA-H100-80GB-HBM3",
        vCpus: 64,
        memoryMiB: 524_288,
        storageMiB: 1_048_576,
        count: 1,
      },
    ],
    rates: { gpuHour: 1_000_000n, vCpuHour: 10_000n },
  });

/** Sends transactions in one request. */
async function sendAll(rpcUrl: string, transactions: readonly object[]): Promise<void> {
  const calls = transactions.map((transaction, id) => ({
    jsonrpc: "2.0",
    id,
    method: "eth_sendTransaction",
    params: [transaction],
  }));
  const headers = { "content-type": "application/json" };
  const response = await fetch(rpcUrl, { method: "POST", headers, body: JSON.stringify(calls) });
  const answers = (await response.json()) as { error?: { message: string } }[];
  const refused = answers.find(({ error }) => error !== undefined);
  if (refused?.error !== undefined) throw new Error(`a registration was refused: ${refused.error.message}`);
}
