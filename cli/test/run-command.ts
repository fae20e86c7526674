import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { PassThrough, type Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";
import { quoted } from "../src/invocation.ts";
import { runCommandLine } from "../src/main.ts";
import type { Streams } from "../src/output/terminal.ts";
import { runtimeOf } from "../src/run.ts";

const entry = join(dirname(fileURLToPath(import.meta.url)), "..", "bin", "dekuper.mjs");

export interface RunOptions {
  readonly stateDir: string;
  readonly env?: Readonly<Record<string, string>> | undefined;
}

/** Longest that one command line may take. */
const DEADLINE_MS = 180_000;

/** Runs one command line in this process, without a terminal. */
export async function runHere(args: readonly string[], options: RunOptions) {
  const { stdout, stderr, code } = begin(args, options, AbortSignal.timeout(DEADLINE_MS));
  const [out, err] = await Promise.all([text(stdout), text(stderr)]);
  const json = <Value = Record<string, unknown>>(): Value => JSON.parse(out);
  return { code: await code, stdout: out, stderr: err, json };
}

/** Starts a command line that goes on until it is disposed of, as with Ctrl-C. */
export function startHere(args: readonly string[], options: RunOptions) {
  const interrupt = new AbortController();
  const { stdout, stderr, code } = begin(args, options, interrupt.signal);
  let seen = "";
  for (const stream of [stdout, stderr])
    stream.setEncoding("utf8").on("data", (part: string) => {
      seen += part;
    });
  return {
    code,
    /** Waits until stdout or stderr shows this, and returns what it matched. */
    until: async (pattern: RegExp) => {
      for (const end = Date.now() + DEADLINE_MS; ; await new Promise((resolve) => setTimeout(resolve, 20))) {
        const [found] = pattern.exec(seen) ?? [];
        if (found !== undefined) return found;
        if (Date.now() > end) throw new Error(`${args.join(" ")} never showed ${pattern}:\n${seen}`);
      }
    },
    [Symbol.asyncDispose]: async () => {
      interrupt.abort();
      await code;
    },
  };
}

function begin(args: readonly string[], options: RunOptions, signal: AbortSignal) {
  const [stdout, stderr] = [new PassThrough(), new PassThrough()];
  const streams = { stdout, stderr, stdin: new PassThrough() } as unknown as Streams;
  const runtime = runtimeOf(signal, streams, environment(options));
  const code = runCommandLine(["node", "dekuper", ...args], runtime).finally(() => {
    stdout.end();
    stderr.end();
  });
  return { stdout, stderr, code };
}

/** Questions, each with the keys to type once it is there. */
type Answers = readonly (readonly [RegExp, string])[];

interface TerminalOptions extends RunOptions {
  readonly columns?: number;
  readonly answers?: Answers;
}

const CTRL_C = "\u0003";

/** Types each answer once `screen` shows its question. Returns a function that gives all that was seen, without colours. */
function answerOn(screen: Readable, answers: Answers, type: (keys: string) => void): () => string {
  const waiting = [...answers];
  let seen = "";
  screen.setEncoding("utf8").on("data", (part: string) => {
    seen += part;
    const [next] = waiting;
    if (next === undefined || !next[0].test(stripVTControlCharacters(seen))) return;
    waiting.shift();
    type(next[1]);
  });
  return () => stripVTControlCharacters(seen).replaceAll("\r\n", "\n");
}

/** Like `runOnTerminal`, but in this process, on streams that say that they are a terminal. */
export async function askHere(args: readonly string[], options: TerminalOptions) {
  const { columns = 80, answers = [] } = options;
  const screen = Object.assign(new PassThrough(), { isTTY: true, columns });
  const keyboard = Object.assign(new PassThrough(), { isTTY: true });
  const interrupt = new AbortController();
  const seen = answerOn(screen, answers, (keys) =>
    setImmediate(() => (keys === CTRL_C ? interrupt.abort() : keyboard.write(keys))),
  );
  const streams = { stdout: screen, stderr: screen, stdin: keyboard } as unknown as Streams;
  const signal = AbortSignal.any([interrupt.signal, AbortSignal.timeout(DEADLINE_MS)]);
  const runtime = runtimeOf(signal, streams, environment(options));
  const code = await runCommandLine(["node", "dekuper", ...args], runtime);
  await finished(screen.end());
  return { code, seen: seen() };
}

/** Starts one command line as a process of its own, whose end the caller sees to. */
export function startCommand(args: readonly string[], options: RunOptions): ChildProcess {
  return spawn(process.execPath, [entry, ...args], { stdio: "ignore", env: environment(options) });
}

/**
 * Runs one command line on a terminal of its own (script(1)) and types each answer once its question is there. Returns all
 * that was seen, without colours.
 */
export async function runOnTerminal(
  args: readonly string[],
  options: TerminalOptions,
): Promise<{ readonly code: number | null; readonly seen: string }> {
  const { columns = 80, answers = [] } = options;
  const command = [process.execPath, entry, ...args].map(quoted).join(" ");
  const child = spawn(
    "script",
    ["--quiet", "--return", "--command", `stty cols ${columns} -echo; exec ${command}`, "/dev/null"],
    {
      cwd: options.stateDir,
      stdio: ["pipe", "pipe", "inherit"],
      env: { ...environment(options), TERM: "xterm-256color" },
      timeout: DEADLINE_MS,
    },
  );
  const seen = answerOn(child.stdout, answers, (keys) => child.stdin.write(keys));
  const [code] = await once(child, "close");
  return { code, seen: seen() };
}

/** Nothing of the user's own, and nothing of how the tests were started. */
function environment({ stateDir, env }: RunOptions): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(DEKUPER_|npm_|NO_COLOR$|FORCE_COLOR$|NODE_|CI$)/.test(name),
  );
  const own = { DEKUPER_STATE: stateDir, XDG_CONFIG_HOME: join(stateDir, "config") };
  return { ...Object.fromEntries(inherited), ...own, ...env };
}
