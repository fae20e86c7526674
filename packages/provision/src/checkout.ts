/** Runs the build scripts of the clone from which a lab or a local market starts. */
import { type ExecFileOptions, execFile } from "node:child_process";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { DekuperError } from "@dekuper/protocol";

export const repositoryRoot = join(dirname(fileURLToPath(import.meta.url)), "..", "..", "..");

/** Maximum output of a child process. */
const MOST_OUTPUT = 2 ** 26;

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

/** Bundles the command for its image, unless its sources are unchanged. */
export async function bundleCommand(signal: AbortSignal | undefined): Promise<void> {
  const args = [join(repositoryRoot, "cli", "bundle.mjs"), "--if-changed"];
  await runNode("The command could not be bundled", args, { env: {}, signal });
}
