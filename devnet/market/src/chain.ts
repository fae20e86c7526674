import { mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { type DetachedProcess, startDetached } from "../../../cli/src/plugin-api.ts";
import { newSecret } from "../../light/src/secret.ts";
import { freePort } from "./ports.ts";
import { IPC_SOCKET } from "./private-rpc.ts";
import { untilReady } from "./processes.ts";
import type { LocalAccount } from "./state.ts";

/** Anvil's first account: a dev key that everybody knows, good for local chains only. */
export const DEV_DEPLOYER: LocalAccount = {
  address: "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
  privateKey: "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80",
};

/** Anvil always opens a TCP port. This is loopback's broadcast address, which Linux lets it bind, and nobody connect to. */
const UNREACHABLE = "127.255.255.255";

/** The names of the chain's processes in a market's record. */
export const CHAIN = "chain";
export const CHAIN_PROXY = "chain proxy";

/** Starts a local EVM chain that mines each transaction at once until `mineEverySecond` is called. */
export async function startChain(options: {
  logFile: string;
  /** See `anvil`. */
  statesFolder: string;
  /** Serves only the methods of a public chain, and only at a secret URL. */
  isPrivate?: boolean;
  /** More arguments for anvil. */
  args?: readonly string[];
  signal?: AbortSignal | undefined;
  onStarted: (process: DetachedProcess) => void;
}): Promise<{ rpcUrl: string }> {
  const { logFile, statesFolder, isPrivate } = options;
  const port = await freePort();
  const rpcUrl = `http://127.0.0.1:${port}${isPrivate ? `/${newSecret()}` : ""}`;
  mkdirSync(statesFolder, { recursive: true, mode: 0o700 });
  const { file, args } = anvil(port, resolve(statesFolder), isPrivate ? UNREACHABLE : undefined);
  const chain = startDetached({
    name: CHAIN,
    file,
    args: [...args, ...(isPrivate ? ["--ipc", IPC_SOCKET] : []), ...(options.args ?? [])],
    logFile,
    cwd: statesFolder,
  });
  options.onStarted(chain);
  if (isPrivate) options.onStarted(startChainProxy(rpcUrl, logFile, statesFolder));
  await untilReady(chain, async () => (await rpc(rpcUrl, "eth_chainId", [])) === "0x7a69", {
    timeoutMs: 20_000,
    signal: options.signal,
  });
  return { rpcUrl };
}

/** Starts the process that serves a private chain at its secret URL. */
export function startChainProxy(rpcUrl: string, logFile: string, statesFolder: string): DetachedProcess {
  const program = { file: process.execPath, args: [join(import.meta.dirname, "private-rpc.ts")] };
  // Other accounts can read a process's arguments, but not its environment.
  const env = { RPC_URL: rpcUrl };
  return startDetached({ ...program, name: CHAIN_PROXY, logFile, cwd: statesFolder, env });
}

/** Starts mining one block a second, like a fast L2, even without transactions. */
export async function mineEverySecond(rpcUrl: string): Promise<void> {
  await rpc(rpcUrl, "evm_setAutomine", [false]);
  await rpc(rpcUrl, "evm_setIntervalMining", [1]);
}

/** Sends one JSON-RPC call, for methods that only development chains have. */
export async function rpc(url: string, method: string, params: readonly unknown[]): Promise<unknown> {
  const answer = await fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
    signal: AbortSignal.timeout(5_000),
  });
  const body = (await answer.json()) as { result?: unknown; error?: { message: string } };
  if (body.error !== undefined) throw new DekuperError("RPC_UNAVAILABLE", `${method}: ${body.error.message}`);
  return body.result;
}

/**
 * The program of a local chain, and its arguments. `DEV_DEPLOYER` has a million of its coin. Anvil writes the states of older
 * blocks into `statesFolder`, about 1 GB in the first hour, and does not delete them when it ends.
 */
export function anvil(
  port: number,
  statesFolder: string,
  host = "127.0.0.1",
): { readonly file: string; readonly args: readonly string[] } {
  const options = {
    host,
    port,
    "chain-id": 31_337,
    accounts: 1,
    balance: 1_000_000,
    "cache-path": statesFolder,
  };
  return {
    file: anvilProgram(),
    args: [...Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]), "--quiet"],
  };
}

function anvilProgram(): string {
  const name = `@foundry-rs/anvil-linux-${process.arch === "x64" ? "amd64" : process.arch}`;
  try {
    return join(dirname(createRequire(import.meta.url).resolve(`${name}/package.json`)), "bin", "anvil");
  } catch (cause) {
    throw new DekuperError("COMPONENT_FAILED", `The local chain's binary is missing: ${name}.`, {
      cause,
      hint: "It exists for Linux on amd64 and arm64. Run `npm ci` without --omit=optional.",
    });
  }
}
