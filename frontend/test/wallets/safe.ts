/**
 * A wallet from Safe's own contracts and provider. Safe's web app and its transaction service, which collect the owners'
 * signatures and report a transaction's status, are our mock.
 */
import { createRequire } from "node:module";
import { SafeAppProvider } from "@safe-global/safe-apps-provider";
import {
  type Abi,
  type Address,
  concat,
  encodeFunctionData,
  encodePacked,
  getAddress,
  type Hex,
  hashMessage,
  hashTypedData,
  parseEther,
  parseEventLogs,
  size,
  type TransactionReceipt,
  type TypedDataDefinition,
  zeroAddress,
} from "viem";
import { rpc } from "../../../devnet/market/src/chain.ts";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { mint, type TestChain } from "../../../packages/client/test/chain.ts";
import type { Call, TestWallet } from "./wallet.ts";

const ARTIFACTS = "@safe-global/safe-smart-account/build/artifacts/contracts";

const artifactOf = (folder: string, name: string): { abi: Abi; bytecode: Hex } =>
  createRequire(import.meta.url)(`${ARTIFACTS}/${folder}${name}.sol/${name}.json`);
const { abi } = artifactOf("", "Safe");
const [CALL, DELEGATE_CALL] = [0, 1];

export interface SafeOptions {
  /** With more than one owner, transactions wait until the test executes or rejects them. */
  readonly owners?: number;
  /** True to answer `0x` for a message, as a Safe does that signs it on the chain. */
  readonly signsOnChain?: boolean;
}

interface Proposal {
  readonly safeTxHash: Hex;
  readonly nonce: bigint;
  readonly fields: readonly unknown[];
  status: { readonly txStatus: string; readonly txHash?: Hex };
}

export interface Safe extends TestWallet {
  /** Every transaction that a site has proposed. */
  readonly proposals: readonly Proposal[];
  /** Has all owners sign the oldest waiting transaction, and executes it. */
  execute(): Promise<TransactionReceipt>;
  /** Uses its nonce for an empty transaction instead. */
  reject(): Promise<void>;
}

/** Deploys a Safe that holds 100 demo dollars and gas. All of its owners must sign. */
export async function deploySafe(chain: TestChain, options: SafeOptions = {}): Promise<Safe> {
  const { network, rpcUrl } = chain;
  const { chainId } = network.deployment;
  const { publicClient } = chain.deployer.market;
  const executor = walletClientOf(network, (await chain.account()).key.account);
  // A Safe wants the signatures in the order of their signers' addresses.
  const owners = Array.from({ length: options.owners ?? 1 }, () => newSpendingKey().account).sort(
    (left, right) => Number(BigInt(left.address) - BigInt(right.address)),
  );
  const signAll = async (hash: Hex): Promise<Hex> =>
    concat(await Promise.all(owners.map((owner) => owner.sign({ hash }))));
  const deploy = async (folder: string, name: string, args: readonly unknown[] = []): Promise<Address> => {
    const { abi, bytecode } = artifactOf(folder, name);
    const hash = await executor.deployContract({ abi, bytecode, args, chain: executor.chain });
    return getAddress((await publicClient.waitForTransactionReceipt({ hash })).contractAddress ?? "");
  };
  const multiSend = await deploy("libraries/", "MultiSendCallOnly");
  const handler = await deploy("handler/", "CompatibilityFallbackHandler");
  const address = await deploy("proxies/", "SafeProxy", [await deploy("", "Safe")]);
  const write = async (functionName: string, args: readonly unknown[]): Promise<TransactionReceipt> => {
    const call = { address, abi, functionName, args, gas: 3_000_000n, chain: executor.chain };
    return publicClient.waitForTransactionReceipt({ hash: await executor.writeContract(call) });
  };
  const signers = owners.map((owner) => owner.address);
  await write("setup", [signers, owners.length, zeroAddress, "0x", handler, zeroAddress, 0, zeroAddress]);
  await mint(network, address, 100);
  await chain.control.setBalance({ address, value: parseEther("1") });

  const proposals: Proposal[] = [];
  const proposalOf = async (calls: readonly Call[], nonce: bigint, safeTxGas = 0): Promise<Proposal> => {
    const [{ to, value = "0", data = "0x" }] = calls as [Call];
    const call =
      calls.length === 1 ? [to, BigInt(value), data, CALL] : [multiSend, 0n, batchOf(calls), DELEGATE_CALL];
    const fields = [...call, safeTxGas, 0, 0, zeroAddress, zeroAddress];
    const hashing = { address, abi, functionName: "getTransactionHash", args: [...fields, nonce] };
    const safeTxHash = (await publicClient.readContract(hashing)) as Hex;
    return { safeTxHash, nonce, fields, status: { txStatus: "AWAITING_CONFIRMATIONS" } };
  };
  const oldestWaiting = (): Proposal => {
    const found = proposals.find(({ status }) => status.txStatus === "AWAITING_CONFIRMATIONS");
    if (found === undefined) throw new Error("No transaction is waiting.");
    return found;
  };
  const execute = async (proposal: Proposal): Promise<TransactionReceipt> => {
    const receipt = await write("execTransaction", [...proposal.fields, await signAll(proposal.safeTxHash)]);
    const isDone = parseEventLogs({ abi, logs: receipt.logs, eventName: "ExecutionSuccess" }).length > 0;
    proposal.status = { txStatus: isDone ? "SUCCESS" : "FAILED", txHash: receipt.transactionHash };
    return receipt;
  };
  const signHash = async (message: Hex): Promise<{ signature?: Hex }> => {
    const hash = hashTypedData({
      domain: { chainId, verifyingContract: address },
      types: { SafeMessage: [{ name: "message", type: "bytes" }] },
      primaryType: "SafeMessage",
      message: { message },
    });
    return options.signsOnChain ? {} : { signature: await signAll(hash) };
  };
  const service = {
    txs: {
      send: async ({ txs, params }: { txs: Call[]; params?: { safeTxGas?: number } }) => {
        const proposal = await proposalOf(txs, BigInt(proposals.length), params?.safeTxGas);
        proposals.push(proposal);
        if (owners.length === 1) await execute(proposal);
        return { safeTxHash: proposal.safeTxHash };
      },
      getBySafeTxHash: async (hash: Hex) => proposals.find(({ safeTxHash }) => safeTxHash === hash)?.status,
      signMessage: (raw: Hex) => signHash(hashMessage({ raw })),
      signTypedMessage: (typedData: TypedDataDefinition) => signHash(hashTypedData(typedData)),
    },
    eth: {
      getBlockByNumber: ([tag]: unknown[]) => rpc(rpcUrl, "eth_getBlockByNumber", [tag, false]),
      getTransactionByHash: (params: unknown[]) => rpc(rpcUrl, "eth_getTransactionByHash", params),
      getTransactionReceipt: (params: unknown[]) => rpc(rpcUrl, "eth_getTransactionReceipt", params),
    },
  };
  const info = {
    safeAddress: address,
    chainId,
    threshold: owners.length,
    owners: signers,
    isReadOnly: false,
  };
  const provider = new SafeAppProvider(info, service as never);

  return {
    address,
    proposals,
    request: (request) => provider.request(request),
    execute: () => execute(oldestWaiting()),
    reject: async () => {
      const rejected = oldestWaiting();
      await execute(await proposalOf([{ to: address }], rejected.nonce));
      rejected.status = { txStatus: "CANCELLED" };
    },
  };
}

function batchOf(calls: readonly Call[]): Hex {
  const packed = calls.map(({ to, value = "0", data = "0x" }) =>
    encodePacked(
      ["uint8", "address", "uint256", "uint256", "bytes"],
      [CALL, to, BigInt(value), BigInt(size(data)), data],
    ),
  );
  const { abi } = artifactOf("libraries/", "MultiSendCallOnly");
  return encodeFunctionData({ abi, functionName: "multiSend", args: [concat(packed)] });
}
