import { type ExecFileOptions, execFile } from "node:child_process";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { DekuperError, type Deployment, deploymentSchema } from "@dekuper/protocol";
import type { Hex } from "viem";

/** The repository's root: the local network runs from a checkout. */
export const repositoryRoot = join(dirname(fileURLToPath(import.meta.url)), "..", "..", "..");

/** Maximum output of a child process. */
const MOST_OUTPUT = 2 ** 26;

/** Deploys the market with a demo token, through the same Ignition module as in production. */
export async function deployMarket(options: {
  rpcUrl: string;
  deployerKey: Hex;
  signal?: AbortSignal | undefined;
}): Promise<Deployment> {
  const { rpcUrl, deployerKey, signal } = options;
  const manifest = createRequire(import.meta.url).resolve("hardhat/package.json");
  const hardhat = join(dirname(manifest), "dist", "src", "cli.js");
  const args = [hardhat, "run", "--no-compile", "scripts/deploy.ts", "--network", "external"];
  const env = {
    DEKUPER_RPC_URL: rpcUrl,
    DEKUPER_DEPLOYER_KEY: deployerKey,
    HARDHAT_DISABLE_TELEMETRY_PROMPT: "true",
  };
  const output = await runNode("The contracts could not be deployed", args, { env, signal });
  return deploymentSchema.parse(JSON.parse(output.trimEnd().split("\n").at(-1) ?? ""));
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
