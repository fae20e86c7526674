/** A real node for tests and benchmarks: `geth --dev`. Run as a script, it builds geth unless the cache has it. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type BinaryRecipe, defaultCacheDir, ensureBinaries, printProgress } from "@dekuper/kubernetes";
import { type Address, toHex } from "viem";
import { type LocalProcess, startDetached } from "../../../cli/src/processes.ts";
import { rpc } from "./chain.ts";
import { freePort, stopProcess, untilReady } from "./processes.ts";

const GETH: BinaryRecipe = {
  name: "geth",
  moduleDir: fileURLToPath(new URL("../../geth", import.meta.url)),
  packages: ["github.com/ethereum/go-ethereum/cmd/geth"],
  tags: "",
  variables: [],
  cgo: false,
  compilesFast: true,
  programs: ["geth"],
  links: [],
};

/** A chain with id 1337 on loopback, which mines a block each second and keeps them in a folder. */
export interface Geth extends AsyncDisposable {
  readonly rpcUrl: string;
  /** Gives coin to an account, in wei, and waits until it is there. */
  fund(to: Address, wei: bigint): Promise<void>;
  stop(): Promise<void>;
  /** Starts it again at the same URL, with the same blocks. */
  start(): Promise<void>;
}

/** Returns the path of geth. The first call on a machine builds it, which takes minutes. */
export async function ensureGeth(): Promise<string> {
  const options = { cacheDir: defaultCacheDir(), recipes: [GETH], onProgress: printProgress() };
  return join(await ensureBinaries(options), "geth");
}

export async function startGeth(folder: string): Promise<Geth> {
  const [file, port] = await Promise.all([ensureGeth(), freePort()]);
  const rpcUrl = `http://127.0.0.1:${port}`;
  const flags = {
    datadir: folder,
    "dev.period": 1,
    "dev.gaslimit": 60_000_000,
    "http.port": port,
    cache: 64,
  };
  const values = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, `${value}`]);
  const args = ["--dev", "--http", "--ipcdisable", ...values];
  let running: LocalProcess | undefined;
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

if (import.meta.main) await ensureGeth();
