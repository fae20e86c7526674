/** Runs other programs, so that signals and exit codes pass through this process. */
import { spawn } from "node:child_process";
import { closeSync, fstatSync, openSync, readFileSync, realpathSync } from "node:fs";
import { constants } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { cacheDir, findOnPath } from "./machine.mjs";
import { clearProgress, SetupError } from "./messages.mjs";

/** @import { ChildProcess, SpawnOptions } from "node:child_process" */
/** @import { Lock } from "./lock.mjs" */

const LOG_TAIL_LINES = 15;

/**
 * Runs a step's program to its end. The program holds the lock, and ends with this process.
 * Its output is appended to `log`, and only a failure shows the last lines.
 * @type {(file: string, args: string[], options: SpawnOptions & { lock?: Lock, log: string, tailLines?: number }) => Promise<void>}
 */
export async function run(file, args, { lock, log, tailLines = LOG_TAIL_LINES, ...options }) {
  const output = openSync(log, "a");
  const logStart = fstatSync(output).size;
  const stdio = ["ignore", output, output, ...(lock?.descriptors ?? [])];
  let interruptedBy;
  const [child, release] = spawnForwarding(file, args, { stdio, ...options }, (signal) => {
    interruptedBy = signal;
  });
  closeSync(output);
  if (child.pid !== undefined) lock?.shareWith?.(child.pid);
  const [code, signal] = await new Promise((resolve) => {
    child.once("error", (error) => resolve([error.code])).once("exit", (...end) => resolve(end));
  });
  release();
  if (interruptedBy || code !== 0) clearProgress();
  if (interruptedBy) endBy(interruptedBy);
  if (code === 0) return;
  if (code === "ENOENT") throw new SetupError(`cannot find ${file} on the PATH.`, `Install ${file}.`);
  const lines = readFileSync(log).subarray(logStart).toString().trimEnd().split("\n");
  process.stderr.write(`${lines.slice(-tailLines).join("\n")}\nThe full output is in ${log}\n`);
  throw new SetupError(
    `\`${file} ${args.slice(0, 3).join(" ")} …\` failed (${signal ?? code}).`,
    "Read the lines above, then run the command again. Finished steps are kept.",
  );
}

/**
 * Runs npm. A failure shows all of its output, which begins with the cause.
 * @type {(args: string[], options: SpawnOptions & { lock: Lock }) => Promise<void>}
 */
export function runNpm(args, options) {
  const quiet = ["--no-audit", "--no-fund", "--loglevel=error"];
  return run("npm", [...args, ...quiet], { ...options, log: join(cacheDir, "npm.log"), tailLines: Infinity });
}

/**
 * Runs the file under that Node in this terminal, and exits with its exit code or signal.
 * @type {(node: string, file: string, args: string[]) => void}
 */
export function handOn(node, file, args) {
  const [child, release] = spawnForwarding(node, ["--disable-warning=ExperimentalWarning", file, ...args], {
    stdio: "inherit",
    env: withNode(node),
  });
  child.on("exit", (code, signal) => {
    release();
    if (signal) endBy(signal);
    process.exit(code);
  });
}

/**
 * Makes this Node the one on the PATH. Its folder comes first only if that is needed, since it shadows other programs too.
 * @type {(node: string) => NodeJS.ProcessEnv}
 */
export function withNode(node) {
  const found = findOnPath("node");
  const folders = [dirname(node), process.env.PATH];
  if (found === undefined || realpathSync(found) === node) folders.reverse();
  return { ...process.env, PATH: folders.join(delimiter) };
}

/**
 * Starts a program and forwards signals to it. Ctrl-C in a terminal reaches the program without help. The handlers are
 * installed before the program starts, so no signal is lost in between.
 * @param {string} file
 * @param {string[]} args
 * @param {SpawnOptions} options
 * @param {(signal: NodeJS.Signals) => void} [note]
 * @returns {[child: ChildProcess, release: () => void]}
 */
function spawnForwarding(file, args, options, note) {
  let child;
  const handlers = ["SIGINT", "SIGTERM", "SIGHUP"].map((signal) => {
    const handler = () => {
      note?.(signal);
      if (signal !== "SIGINT" || !process.stdin.isTTY) child.kill(signal);
    };
    process.on(signal, handler);
    return () => process.off(signal, handler);
  });
  child = spawn(file, args, options);
  const release = () => {
    for (const off of handlers) off();
  };
  return [child, release];
}

/**
 * Ends by this signal. Process 1 ignores it, and exits with the code that a shell would report.
 * @type {(signal: NodeJS.Signals) => never}
 */
function endBy(signal) {
  process.kill(process.pid, signal);
  process.exit(128 + constants.signals[signal]);
}
