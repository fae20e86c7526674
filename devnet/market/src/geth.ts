/** A real node for tests and benchmarks: geth, under a real chain's rules. */

import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { ensureGeth } from "@dekuper/provision/geth";
import { type Address, toHex } from "viem";
import { type DetachedProcess, startDetached } from "../../../cli/src/plugin-api.ts";
import { rpc } from "./chain.ts";
import { freePort } from "./ports.ts";
import { stopProcess, untilReady } from "./processes.ts";

/** Ethereum's rules before new state became dearer (EIP-8037), and after. */
export const RULES = ["osaka", "amsterdam"] as const;
export type Rules = (typeof RULES)[number];

export interface GethOptions {
  readonly rules: Rules;
  /** The most gas of an estimate or a call. Default: geth's 50 million. */
  readonly gasCap?: number;
  /** Default: 1337. */
  readonly chainId?: number;
  /** The least tip, in wei. The base fee of an idle chain falls to almost nothing. */
  readonly gasPrice?: bigint;
}

/** The account whose key `geth --dev` holds. */
const DEVELOPER: Address = "0x71562b71999873DB5b286dF957af199Ec94617F7";
const BLOCK_GAS = 60_000_000;

/** A chain on loopback, which mines a block each second and keeps them in a folder. */
export interface Geth extends AsyncDisposable {
  readonly rpcUrl: string;
  /** Gives coin to an account, in wei, and waits until it is there. */
  fund(to: Address, wei: bigint): Promise<void>;
  stop(): Promise<void>;
  /** Starts it again at the same URL, with the same blocks. */
  start(): Promise<void>;
}

export async function startGeth(folder: string, options: GethOptions): Promise<Geth> {
  const [file, port] = await Promise.all([ensureGeth(), freePort()]);
  await writeGenesis(file, folder, options);
  const rpcUrl = `http://127.0.0.1:${port}`;
  const flags = {
    datadir: folder,
    "dev.period": 1,
    "miner.gaslimit": BLOCK_GAS,
    ...(options.gasCap && { "rpc.gascap": options.gasCap }),
    ...(options.gasPrice && { "miner.gasprice": options.gasPrice }),
    "http.port": port,
    cache: 64,
  };
  const values = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, `${value}`]);
  const args = ["--dev", "--http", "--ipcdisable", ...values];
  let running: DetachedProcess | undefined;
  const stop = async () => running && stopProcess(running);
  const start = async () => {
    running = startDetached({ name: "geth", file, args, logFile: join(folder, "geth.log") });
    const isMining = async () => Number(await rpc(rpcUrl, "eth_blockNumber", [])) > 1;
    await untilReady(running, isMining, { timeoutMs: 300_000 });
  };
  const fund = async (to: Address, wei: bigint) => {
    const [from] = (await rpc(rpcUrl, "eth_accounts", [])) as Address[];
    const hash = await rpc(rpcUrl, "eth_sendTransaction", [{ from, to, value: toHex(wei) }]);
    const isMined = async () => (await rpc(rpcUrl, "eth_getTransactionReceipt", [hash])) !== null;
    if (running) await untilReady(running, isMined, { timeoutMs: 300_000 });
  };
  await start().catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { rpcUrl, fund, stop, start, [Symbol.asyncDispose]: stop };
}

/** `geth --dev` alone turns on every fork that it knows, also those that no real chain has yet. It keeps a genesis that it finds. */
async function writeGenesis(geth: string, folder: string, { rules, chainId }: GethOptions): Promise<void> {
  const run = promisify(execFile);
  const { config, alloc, ...genesis } = JSON.parse((await run(geth, ["--dev", "dumpgenesis"])).stdout);
  // It lists the forks in their order.
  const forks = Object.keys(config).filter((key) => key.endsWith("Time"));
  const later = forks.slice(forks.indexOf(`${rules}Time`) + 1).map((key) => [key, undefined]);
  const content = {
    ...genesis,
    gasLimit: toHex(BLOCK_GAS),
    config: { ...config, ...Object.fromEntries(later), ...(chainId && { chainId }) },
    alloc: { ...alloc, [DEVELOPER]: { balance: toHex(2n ** 128n) } },
  };
  const file = join(folder, "genesis.json");
  await writeFile(file, JSON.stringify(content));
  await run(geth, ["--datadir", folder, "--cache", "64", "init", file]);
}
