/** The command in the test's own process, which saves the start of one. A `User` serves as the options. */

import assert from "node:assert/strict";
import { PassThrough, type Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { stripVTControlCharacters } from "node:util";
import { runtimeOf } from "../../cli/src/context/handler.ts";
import { runCommandLine } from "../../cli/src/main.ts";
import type { Streams } from "../../cli/src/output/terminal.ts";
import { environmentWith } from "./program.ts";
import { until } from "./until.ts";
import { User } from "./user.ts";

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

/** Like `User.run`, for a command that does not depend on the working folder. */
export async function outputHere(user: RunOptions, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(["--yes", ...args], user);
  assert.equal(code, 0, `dekuper ${args.join(" ")}\n${stderr}\n${stdout}`);
  return stdout;
}

/** Like `User.json`, for a command that does not depend on the working folder. */
export async function jsonHere<Value = Record<string, unknown>>(
  user: RunOptions,
  ...args: string[]
): Promise<Value> {
  return JSON.parse(await outputHere(user, "--json", ...args));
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
    until: (pattern: RegExp) =>
      until(`${pattern}`, () => pattern.exec(seen)?.[0], {
        timeoutMs: DEADLINE_MS,
        intervalMs: 20,
        context: () => seen,
      }),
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

/** Runs one command line on streams that say that they are a terminal, and answers its questions. */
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

function environment({ stateDir, env }: RunOptions): NodeJS.ProcessEnv {
  return environmentWith(new User({ stateDir, env, project: process.cwd() }).env);
}
