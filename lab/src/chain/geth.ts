/**
 * One geth process on a lab's chain folder. It runs without `--dev`, so it holds no key and mines only when it is told to.
 * It has no peers, and answers only on a Unix socket in that private folder.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { copyFile, link, mkdir, open, readdir, realpath, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { DekuperError, type Deployment } from "@dekuper/protocol";
import { stopChild } from "@dekuper/protocol/host";
import { type Address, type Hex, toHex, zeroAddress, zeroHash } from "viem";
import { writePrivateFile } from "../../../cli/src/plugin-api.ts";
import { ProcessFile } from "../service/process-file.ts";
import { BLOCK_GAS, newGenesis } from "./genesis.ts";
import { askGeth, IPC_SOCKET } from "./ipc.ts";

export const GENESIS_FILE = "genesis.json";
const PROGRAM = "geth";
const DATABASE = "data/geth/chaindata";
/** The least tip, in wei. Without one gas would be almost free, and a cap on refills would bound nothing. */
const TIP = 1_000_000_000;
const STOP_TIMEOUT_MS = 30_000;
const CALL_TIMEOUT_MS = 120_000;
const LOG_LINES = 12;

const FLAGS = {
  datadir: "data",
  "override.genesis": GENESIS_FILE,
  // Only this combination hands each block and its state to the kernel at once. Pebble, the path scheme, pruning and
  // snapshots all buffer in the process, and lose blocks when it is killed.
  "db.engine": "leveldb",
  "state.scheme": "hash",
  gcmode: "archive",
  snapshot: false,
  syncmode: "full",
  "history.transactions": 0,
  // At each idle block, geth's log index rewrites an entry for every block of up to a week. `LogIndex` replaces it.
  "history.logs.disable": true,
  cache: 128,
  ipcpath: IPC_SOCKET,
  // The engine API cannot be turned off. Linux lets geth bind loopback's broadcast address, and nobody connect to it.
  "authrpc.addr": "127.255.255.255",
  "authrpc.port": 0,
  config: "geth.toml",
  nodiscover: true,
  maxpeers: 0,
  nat: "none",
  "miner.gaslimit": BLOCK_GAS,
  "miner.gasprice": TIP,
  "txpool.pricelimit": TIP,
  "txpool.nolocals": true,
  "gpo.maxprice": TIP,
  "rpc.gascap": 50_000_000,
  "rpc.evmtimeout": "5s",
  verbosity: 1,
};
/** No flag closes the port for peers. */
const CONFIG = '[Node.P2P]\nListenAddr = ""\nNoDial = true\n';

export interface Head {
  readonly number: number;
  readonly hash: Hex;
  /** Unix seconds. */
  readonly timestamp: number;
  readonly isEmpty: boolean;
}

/** Gives a chain its own copy of `program`, so that it starts whatever becomes of the cache, and a genesis if it has none. */
export async function prepareChain(folder: string, program: string, founder: Address): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const [source, draft, genesis] = [
    await realpath(program),
    join(folder, "geth.draft"),
    join(folder, GENESIS_FILE),
  ];
  await rm(draft, { force: true });
  await link(source, draft).catch(() => copyFile(source, draft));
  await rename(draft, join(folder, PROGRAM));
  await rm(draft, { force: true }); // A rename onto the same file leaves both names.
  if (!existsSync(genesis)) writePrivateFile(genesis, JSON.stringify(newGenesis(founder), null, 2));
}

export const gethProcess = (folder: string): ProcessFile => new ProcessFile(join(folder, "process.json"));

export async function readHead(folder: string): Promise<Head> {
  const { number, hash, timestamp, gasUsed } = await askGeth<
    Record<"number" | "hash" | "timestamp" | "gasUsed", Hex>
  >(folder, "eth_getHeaderByNumber", ["latest"], AbortSignal.timeout(CALL_TIMEOUT_MS));
  return { number: Number(number), hash, timestamp: Number(timestamp), isEmpty: Number(gasUsed) === 0 };
}

/** Without its database, geth begins a new chain in silence. */
export async function requireDeployment(folder: string, deployment: Deployment): Promise<void> {
  const header = await askGeth<{ hash: Hex } | null>(folder, "eth_getHeaderByNumber", [
    toHex(deployment.deploymentBlock),
  ]);
  if (header?.hash === deployment.deploymentBlockHash) return;
  throw new DekuperError("STATE_DAMAGED", `The chain in ${folder} has lost the market's contracts.`, {
    hint: "`dekuper market restore FILE` brings back a backup.",
  });
}

export class Geth implements AsyncDisposable {
  readonly #folder: string;
  readonly #child: ChildProcess;
  readonly #closed: Promise<void>;
  #hasEnded = false;
  #lastLines: string[] = [];

  /** Starts geth, and waits until it answers. The caller must hold the lab's lock. */
  static async start(folder: string, signal?: AbortSignal, log?: (line: string) => void): Promise<Geth> {
    await gethProcess(folder).stop(STOP_TIMEOUT_MS); // left behind by a killed server
    writePrivateFile(join(folder, FLAGS.config), CONFIG);
    const geth = new Geth(folder, log);
    try {
      gethProcess(folder).remember(geth.#child.pid);
      await geth.#untilAnswered("eth_chainId", [], signal);
      return geth;
    } catch (error) {
      await geth.stop();
      throw error;
    }
  }

  private constructor(folder: string, log?: (line: string) => void) {
    const args = Object.entries(FLAGS).map(([name, value]) => `--${name}=${value}`);
    // geth would take more flags from GETH_ variables.
    const child = spawn(join(folder, PROGRAM), args, {
      cwd: folder,
      env: { HOME: folder },
      stdio: ["ignore", "ignore", "pipe"],
    });
    const onLine = (line: string) => {
      this.#lastLines = [...this.#lastLines, line].slice(-LOG_LINES);
      log?.(`geth: ${line}`);
    };
    createInterface(child.stderr).on("line", onLine);
    child.on("error", ({ message }) => onLine(message));
    this.#folder = folder;
    this.#child = child;
    this.#closed = new Promise((resolve) => child.once("close", resolve)).then(() => {
      this.#hasEnded = true;
    });
  }

  throwIfEnded(): void {
    if (!this.#hasEnded) return;
    const { signalCode, exitCode } = this.#child;
    const lines = [`geth ended with ${signalCode ?? `code ${exitCode}`}.`, ...this.#lastLines];
    throw new DekuperError("COMPONENT_FAILED", lines.join("\n"), {
      hint: "Check that the disk has room. If the chain is damaged, `dekuper market restore FILE` brings back a backup.",
    });
  }

  /** Mines a block with the pending transactions. */
  async mine(timestamp: number): Promise<void> {
    const attributes = {
      timestamp: toHex(timestamp),
      prevRandao: zeroHash,
      suggestedFeeRecipient: zeroAddress,
      withdrawals: [],
      parentBeaconBlockRoot: zeroHash,
    };
    await askGeth(this.#folder, "testing_commitBlockV1", [attributes], AbortSignal.timeout(CALL_TIMEOUT_MS));
  }

  /** Forces LevelDB's write-ahead logs to the disk, which geth never does. LevelDB syncs its other files itself. */
  async flush(): Promise<void> {
    const database = join(this.#folder, DATABASE);
    for (const name of [...(await readdir(database)).filter((file) => file.endsWith(".log")), "."]) {
      await using file = await open(join(database, name)).catch((error) => {
        if (error.code !== "ENOENT") throw error;
        return undefined; // It has just become a table.
      });
      await file?.sync();
    }
  }

  /** Until geth has indexed its transactions, it answers requests for receipts with an error. That needs a first block. */
  untilIndexed(signal?: AbortSignal): Promise<void> {
    return this.#untilAnswered("eth_getTransactionReceipt", [zeroHash], signal);
  }

  async stop(): Promise<void> {
    await stopChild(this.#child, STOP_TIMEOUT_MS);
    await this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #untilAnswered(method: string, params: readonly unknown[], signal?: AbortSignal): Promise<void> {
    while ((await askGeth(this.#folder, method, params, signal).catch(() => undefined)) === undefined) {
      this.throwIfEnded();
      await sleep(50, undefined, { signal });
    }
  }
}
