import { spawn } from "node:child_process";
import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { KubernetesError } from "../errors.ts";

export interface CommandOptions {
  /** Written to the command's standard input, which is otherwise empty. */
  input?: string | Readable | undefined;
  env?: NodeJS.ProcessEnv;
  cwd?: string;
  signal?: AbortSignal | undefined;
  /** True to make the kernel end the command when this process dies, even by kill -9. */
  endsWithUs?: boolean;
  /** True to also end its children and mounts then. It gets process and mount namespaces of its own. Needs root. */
  endsWholeWithUs?: boolean;
  /** Added to the niceness. Below 0, the command gets the processor before others, if this user may ask for that. */
  nice?: number;
  /** Called with each line of either output stream, as it comes. */
  onLine?: (line: string) => void;
}

const KEPT_OUTPUT = 1 << 20;

/** Runs a command to its end and returns its stdout. Throws `COMMAND_FAILED` if the exit code is not 0. */
export function runCommand(
  command: string,
  args: readonly string[],
  options: CommandOptions = {},
): Promise<string> {
  return new Promise((resolve, reject) => {
    const nice = options.nice === undefined ? [] : ["nice", "-n", String(options.nice)];
    const [program = "", ...rest] = words([...nice, command, ...args], options);
    const { cwd, env, signal } = options;
    const killSignal = options.endsWholeWithUs ? "SIGKILL" : "SIGTERM"; // unshare ignores SIGTERM
    const child = spawn(program, rest, { cwd, env, signal, killSignal });
    const out = collect(child.stdout, options.onLine);
    const err = collect(child.stderr, options.onLine);
    child.on("error", (cause) => {
      reject(new KubernetesError("COMMAND_FAILED", `${command} did not run: ${cause.message}`, { cause }));
    });
    child.on("close", (exitCode, signal) => {
      if (exitCode === 0) return resolve(out.text());
      const said = err.text().trim().slice(-2000);
      reject(
        new KubernetesError("COMMAND_FAILED", `${command} ${args.slice(0, 4).join(" ")} failed: ${said}`, {
          details: { command, args, exitCode, signal, said },
        }),
      );
    });
    // A command that ends without reading its input closes the pipe: its exit status says what matters.
    child.stdin.on("error", () => undefined);
    const { input = "" } = options;
    if (typeof input === "string") return void child.stdin.end(input);
    child.on("close", () => input.destroy());
    input.pipe(child.stdin);
    input.on("error", (cause) => {
      reject(
        new KubernetesError("COMMAND_FAILED", `cannot read the input of ${command}: ${cause.message}`, {
          cause,
        }),
      );
      child.kill(killSignal);
    });
  });
}

function words(command: readonly string[], options: CommandOptions): readonly string[] {
  // The namespace's first process dies with unshare, and the kernel ends all others with that.
  const alone = ["unshare", "--mount", "--pid", "--fork", "--kill-child"];
  if (options.endsWholeWithUs) return endingWithUs([...alone, ...command], "KILL");
  return options.endsWithUs ? endingWithUs(command) : command;
}

/** Runs "$@" if its parent is still $0: a parent that died before the signal was set sends none. */
const IF_NOT_ORPHANED = '[ "$PPID" = "$0" ] && exec "$@"';

/** Wraps a command so that it gets `signal` when this process dies (PR_SET_PDEATHSIG). Spawn it directly, not through a shell. */
export function endingWithUs(command: readonly string[], signal = "TERM"): string[] {
  const started = ["sh", "-c", IF_NOT_ORPHANED, String(process.pid), ...command];
  return ["setpriv", "--pdeathsig", signal, "--", ...started];
}

/** Tells whether a command succeeds. */
export async function succeeds(command: string, args: readonly string[]): Promise<boolean> {
  return runCommand(command, args).then(
    () => true,
    () => false,
  );
}

/** Returns the path of the first of these programs that the PATH has. */
export function findExecutable(
  names: readonly string[],
  { PATH = "" }: NodeJS.ProcessEnv,
): string | undefined {
  const folders = PATH.split(delimiter).filter(Boolean);
  return names.flatMap((name) => folders.map((folder) => join(folder, name))).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function collect(stream: NodeJS.ReadableStream, onLine?: (line: string) => void): { text(): string } {
  let text = "";
  stream.setEncoding("utf8");
  stream.on("data", (chunk: string) => {
    text = (text + chunk).slice(-KEPT_OUTPUT);
  });
  if (onLine) createInterface({ input: stream }).on("line", onLine);
  return { text: () => text };
}
