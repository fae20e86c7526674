import { type ExecFileOptions, execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { DekuperError, type Deployment, deploymentSchema, taskRegistryAbi } from "@dekuper/protocol";
import { BaseError, createWalletClient, getAddress, type Hex, http, publicActions } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { areContractsCompiled, artifactOf } from "./artifacts.ts";

/** The repository's root: the local network runs from a checkout. */
export const repositoryRoot = join(dirname(fileURLToPath(import.meta.url)), "..", "..", "..");

/** Maximum output of a child process. */
const MOST_OUTPUT = 2 ** 26;

/** The fee of a local market, in hundredths of a percent. */
const FEE_BPS = 100;

/**
 * Deploys the market with a demo token, as `ignition/modules/Market.ts` does. It sends the three transactions itself, because
 * Hardhat takes seconds to start.
 */
export async function deployMarket(options: {
  rpcUrl: string;
  deployerKey: Hex;
  signal?: AbortSignal | undefined;
}): Promise<Deployment> {
  const { rpcUrl, deployerKey, signal } = options;
  if (!areContractsCompiled(repositoryRoot)) await compileContracts(signal);
  const account = privateKeyToAccount(deployerKey);
  const transport = http(rpcUrl, { timeout: 60_000 });
  const client = createWalletClient({ account, transport, pollingInterval: 50 }).extend(publicActions);
  const deploy = async (source: string, args: readonly unknown[]) => {
    signal?.throwIfAborted();
    const { abi, bytecode } = JSON.parse(await readFile(artifactOf(repositoryRoot, source), "utf8"));
    const hash = await client.deployContract({ abi, bytecode, args, chain: null });
    const { contractAddress, status, blockNumber, blockHash } = await client.waitForTransactionReceipt({
      hash,
    });
    if (!contractAddress || status !== "success") throw new Error(`${source} reverted in ${hash}.`);
    return { address: getAddress(contractAddress), blockNumber, blockHash };
  };
  try {
    const token = await deploy("contracts/test/DemoDollar.sol", []);
    const tasks = await deploy("contracts/TaskRegistry.sol", [token.address, account.address, FEE_BPS]);
    const allowances = await deploy("contracts/AllowanceRegistry.sol", []);
    const registry = { address: tasks.address, abi: taskRegistryAbi } as const;
    return deploymentSchema.parse({
      chainId: await client.getChainId(),
      nodeRegistry: await client.readContract({ ...registry, functionName: "nodes" }),
      taskRegistry: tasks.address,
      paymentEscrow: await client.readContract({ ...registry, functionName: "escrow" }),
      token: token.address,
      allowanceRegistry: allowances.address,
      deploymentBlock: Number(tasks.blockNumber),
      deploymentBlockHash: tasks.blockHash,
    });
  } catch (cause) {
    signal?.throwIfAborted();
    const why = cause instanceof BaseError ? cause.details || cause.shortMessage : String(cause);
    throw new DekuperError("COMPONENT_FAILED", `The contracts could not be deployed: ${why}`, { cause });
  }
}

async function compileContracts(signal: AbortSignal | undefined): Promise<void> {
  const manifest = createRequire(import.meta.url).resolve("hardhat/package.json");
  const args = [join(dirname(manifest), "dist", "src", "cli.js"), "build", "--no-tests"];
  const env = { HARDHAT_DISABLE_TELEMETRY_PROMPT: "true" };
  await runNode("The contracts could not be compiled", args, { env, signal });
}

/** Runs a script of Node to its end, and returns its stdout. Throws `COMPONENT_FAILED` with its last lines. */
export async function runNode(
  problem: string,
  args: readonly string[],
  { env, cwd = repositoryRoot, signal }: Pick<ExecFileOptions, "cwd" | "signal"> & { readonly env: object },
): Promise<string> {
  const options = { cwd, signal, env: { ...process.env, ...env }, maxBuffer: MOST_OUTPUT };
  const { stdout } = await promisify(execFile)(process.execPath, args, options).catch((cause) => {
    signal?.throwIfAborted();
    const lines = `${cause.stdout}\n${cause.stderr}`.trim().split("\n").slice(-25);
    throw new DekuperError("COMPONENT_FAILED", `${problem}:\n${lines.join("\n")}`, { cause });
  });
  return stdout;
}
