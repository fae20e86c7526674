import { type ChildProcess, spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { createMarket } from "@dekuper/client";
import { demoDollarAbi, endorsementRegistryAbi, type Network, taskRegistryAbi } from "@dekuper/protocol";
import {
  type Address,
  concat,
  createTestClient,
  type Hex,
  http,
  parseEther,
  type TestClient,
  toHex,
} from "viem";
import { type PrivateKeyAccount, privateKeyToAccount } from "viem/accounts";
import { anvil, DEV_DEPLOYER, rpc } from "../../../devnet/market/src/chain.ts";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { scratchFolder } from "../../protocol/test/scratch.ts";
import { endorsementRegistryBytecode } from "../../provision/src/bytecode.ts";
import type { Market } from "../src/chain/market.ts";
import { publicClientOf, walletClientOf } from "../src/chain/network-client.ts";
import { newSpendingKey, type SpendingKey, spendingKeyOf } from "../src/model/keys.ts";
import { aNetwork } from "./builders.ts";
import released from "./fixtures/contracts-0.1.0.json" with { type: "json" };

const root = join(dirname(fileURLToPath(import.meta.url)), "..", "..", "..");
const DEPLOYER = DEV_DEPLOYER.privateKey;
/** Fee of the test market, hundredths of a percent. */
const FEE_BPS = 100;

/** An account with coin for gas, and its market. */
export interface TestAccount {
  readonly key: SpendingKey;
  readonly address: Address;
  readonly market: Market;
}

/** A chain of a test's own, with the market on it. The deployer receives the fees. */
export type TestChain = ReturnType<typeof testChainAt>;

/** Starts anvil. It needs the compiled contracts. `token`: its source under `contracts/`. */
export async function startTestChain(token = "test/DemoDollar", { isReleased = false } = {}) {
  const port = await freePort();
  const rpcUrl = `http://127.0.0.1:${port}`;
  const { file, args } = anvil(port, scratchFolder());
  const child = spawn(file, args, { stdio: "ignore" });
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill); // no hook runs if a test file fails while it loads
  const ended = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  const stop = async () => {
    process.off("exit", kill);
    kill();
    await ended;
  };
  try {
    await answers(rpcUrl, child);
    return { ...testChainAt(await deployMarket(rpcUrl, token, { isReleased })), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** `control` and `pass` need anvil. */
export function testChainAt(network: Network, deployerKey: Hex = DEPLOYER) {
  const [rpcUrl = ""] = network.rpcUrls;
  // Mining takes as long as the machine needs, and a second try would mine the blocks again.
  const transport = http(rpcUrl, { timeout: 0, retryCount: 0 });
  const control: TestClient = createTestClient({ mode: "anvil", transport });
  const deployer = accountOf(network, spendingKeyOf(deployerKey));
  return {
    network,
    rpcUrl,
    control,
    deployer,
    /** Makes an account. `wallet`: demo dollars that it holds. `balance`: demo dollars that it has in the market. */
    account: async ({ wallet = 0, balance = 0 } = {}): Promise<TestAccount> => {
      const account = accountOf(network, newSpendingKey());
      if (wallet > 0) await mint(network, account.address, wallet, deployerKey);
      if (balance > 0) await mint(network, deployer.address, balance, deployerKey);
      const coin = parseEther("1");
      await deployer.market.deposit(BigInt(balance) * 1_000_000n, { to: account.address, coin });
      return account;
    },
    /** Mines a block so many seconds later. */
    pass: async (seconds: number) => {
      await control.increaseTime({ seconds });
      await control.mine({ blocks: 1 });
    },
  };
}

function accountOf(network: Network, key: SpendingKey): TestAccount {
  const wallet = walletClientOf(network, key.account);
  return { key, address: key.account.address, market: createMarket({ network, wallet }) };
}

/** Makes demo dollars. */
export async function mint(
  network: Network,
  to: Address,
  dollars: number,
  key: Hex = DEPLOYER,
): Promise<void> {
  await sendAs(network, privateKeyToAccount(key), {
    address: network.deployment.token,
    abi: demoDollarAbi,
    functionName: "mint",
    args: [to, BigInt(dollars) * 1_000_000n],
  });
}

const lastCalls = new Map<string, Promise<unknown>>();

/** Sends any call and waits until it is mined. Returns its gas. An account's calls take turns, or they would take the same nonce. */
export function sendAs(network: Network, account: PrivateKeyAccount, call: object): Promise<bigint> {
  const sender = `${account.address} at ${network.rpcUrls[0]}`;
  const send = () => sendNow(network, account, call);
  const sent = (lastCalls.get(sender) ?? Promise.resolve()).then(send, send);
  lastCalls.set(sender, sent);
  return sent;
}

async function sendNow(network: Network, account: PrivateKeyAccount, call: object): Promise<bigint> {
  const wallet = walletClientOf(network, account);
  // Enough for any call: an estimate of the last block can be too low for the next one.
  const hash = await wallet.writeContract({ gas: 4_000_000n, ...call } as never);
  const { status, gasUsed } = await publicClientOf(network).waitForTransactionReceipt({ hash });
  if (status !== "success") throw new Error("The transaction reverted.");
  return gasUsed;
}

/** Gives anvil the fee oracle of the OP Stack, with one answer for all data. Returns what takes it away again. */
export async function chargeL1Fee(
  { control }: Pick<TestChain, "control">,
  wei: bigint,
): Promise<() => Promise<void>> {
  const address = "0x420000000000000000000000000000000000000F";
  // PUSH32 wei, and return it
  await control.setCode({ address, bytecode: concat(["0x7f", toHex(wei, { size: 32 }), "0x5f5260205ff3"]) });
  return () => control.setCode({ address, bytecode: "0x" });
}

/** Deploys a market as the deployer. `isReleased`: with the contracts of release 0.1.0. */
export async function deployMarket(
  rpcUrl: string,
  tokenSource: string,
  { isReleased = false } = {},
): Promise<Network> {
  const chainId = Number(await rpc(rpcUrl, "eth_chainId", []));
  const network = aNetwork({ rpcUrls: [rpcUrl], deployment: { ...aNetwork().deployment, chainId } });
  const wallet = walletClientOf(network, privateKeyToAccount(DEPLOYER));
  const client = publicClientOf(network);
  const deploy = async (source: string, args: readonly unknown[]) => {
    const name = source.split("/").at(-1);
    const file = join(root, "artifacts", "contracts", `${source}.sol`, `${name}.json`);
    const { abi, bytecode } =
      isReleased && name === "TaskRegistry"
        ? released.TaskRegistry
        : JSON.parse(await readFile(file, "utf8"));
    const receipt = await client.waitForTransactionReceipt({
      hash: await wallet.deployContract({ abi, bytecode, args, chain: wallet.chain }),
    });
    if (!receipt.contractAddress) throw new Error(`${source} was not deployed.`);
    return { ...receipt, address: receipt.contractAddress };
  };
  const token = await deploy(tokenSource, []);
  const tasks = await deploy("TaskRegistry", [token.address, wallet.account.address, FEE_BPS]);
  const registry = { address: tasks.address, abi: taskRegistryAbi } as const;
  const [nodeRegistry, paymentEscrow] = await Promise.all([
    client.readContract({ ...registry, functionName: "nodes" }),
    client.readContract({ ...registry, functionName: "escrow" }),
  ]);
  const allowances = isReleased ? undefined : await deploy("AllowanceRegistry", []);
  const endorsements = isReleased ? undefined : await deployEndorsementRegistry(network, nodeRegistry);
  const deployment = {
    chainId,
    nodeRegistry,
    taskRegistry: tasks.address,
    paymentEscrow,
    token: token.address,
    ...(allowances && {
      allowanceRegistry: allowances.address,
      allowanceRegistryBlock: Number(allowances.blockNumber),
    }),
    ...endorsements,
    deploymentBlock: Number(tasks.blockNumber),
    deploymentBlockHash: tasks.blockHash,
  };
  return { ...network, deployment };
}

/** Returns the fields that add the new registry to a deployment. */
export async function deployEndorsementRegistry(
  network: Network,
  nodeRegistry: Address = network.deployment.nodeRegistry,
): Promise<{ endorsementRegistry: Address; endorsementRegistryBlock: number }> {
  const wallet = walletClientOf(network, privateKeyToAccount(DEPLOYER));
  const contract = { abi: endorsementRegistryAbi, bytecode: endorsementRegistryBytecode };
  const hash = await wallet.deployContract({ ...contract, args: [nodeRegistry], chain: wallet.chain });
  const { contractAddress, blockNumber } = await publicClientOf(network).waitForTransactionReceipt({ hash });
  if (!contractAddress) throw new Error("EndorsementRegistry was not deployed.");
  return { endorsementRegistry: contractAddress, endorsementRegistryBlock: Number(blockNumber) };
}

async function answers(rpcUrl: string, child: ChildProcess): Promise<void> {
  while (!(await rpc(rpcUrl, "eth_chainId", []).catch(() => undefined))) {
    if (child.exitCode !== null || child.signalCode !== null)
      throw new Error("anvil ended before it answered");
    await sleep(25);
  }
}
