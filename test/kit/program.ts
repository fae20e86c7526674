import assert from "node:assert/strict";
import { type ChildProcess, type SpawnOptions, spawn } from "node:child_process";
import { join } from "node:path";
import { shellQuote } from "@dekuper/protocol";
import { startInPool } from "./command-pool.ts";
import { until } from "./until.ts";

export type Env = Readonly<Record<string, string>>;

export interface ProgramOptions {
  readonly env?: Env;
  /** Default: the repository's root. */
  readonly cwd?: string;
  /** Runs the program on a terminal of its own, 80 columns wide. All its output is then stdout. */
  readonly hasTerminal?: boolean;
  /** Runs the program as somebody else, who has only the variables of this `env`. */
  readonly as?: Pick<SpawnOptions, "uid" | "gid" | "env">;
  /** For the checkout's command: runs it in a process of `command-pool.ts`. */
  readonly isPooled?: boolean;
}

/** The developer's own settings, and what npm, CI and the test runner leave behind. They would change what a command does. */
const NOT_INHERITED =
  /^(npm_|NODE_(?!EXTRA_CA_CERTS|COMPILE_CACHE)|DEKUPER_(?!LIGHT_|REAL_GPUS|DEBIAN_MIRROR)|(NO_COLOR|FORCE_COLOR|CI)$)/;

// Also where one test file runs alone, its markets leave this machine's cards alone.
process.env.DEKUPER_REAL_GPUS ??= "none";

export function environmentWith(env: Env): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name));
  return { ...Object.fromEntries(inherited), ...env } as NodeJS.ProcessEnv;
}

/** A program that runs in its own process group. Disposing it kills it. */
export class Program implements AsyncDisposable {
  readonly child: ChildProcess;
  /** The exit code, or null after a fatal signal. */
  readonly ended: Promise<number | null>;
  readonly #line: string;
  readonly #output = { stdout: "", stderr: "" };
  #hasEnded = false;

  constructor(file: string, args: readonly string[], options: ProgramOptions = {}) {
    const { env, cwd = join(import.meta.dirname, "../.."), hasTerminal = false } = options;
    this.#line = [file, ...args].map(shellQuote).join(" ");
    const inScript = [
      "--quiet",
      "--return",
      "--command",
      `stty cols 80 -echo; exec ${this.#line}`,
      "/dev/null",
    ];
    const place = { cwd, env: environmentWith({ NO_COLOR: "1", ...env }) };
    this.child = options.isPooled
      ? startInPool({ ...place, args })
      : spawn(hasTerminal ? "script" : file, hasTerminal ? inScript : args, {
          ...place,
          stdio: [hasTerminal ? "pipe" : "ignore", "pipe", "pipe"],
          detached: true,
          ...options.as,
        });
    for (const name of ["stdout", "stderr"] as const)
      this.child[name]?.setEncoding("utf8").on("data", (text: string) => {
        this.#output[name] += text;
      });
    this.ended = new Promise((resolve, reject) =>
      this.child.once("error", reject).once("close", (code) => {
        this.#hasEnded = true;
        resolve(code);
      }),
    );
  }

  stdout(): string {
    return this.#output.stdout;
  }

  stderr(): string {
    return this.#output.stderr;
  }

  /** The command line and the end of its output, for the message of a failure. */
  tail(): string {
    return `${this.#line}\n${this.stderr().slice(-4_000)}\n${this.stdout().slice(-3_000)}`;
  }

  /** Types on its terminal. */
  type(keys: string): void {
    this.child.stdin?.write(keys);
  }

  /** Waits until stdout or stderr shows this. */
  async until(pattern: RegExp): Promise<void> {
    await this.untilFound(`${pattern}`, () => pattern.test(this.stdout()) || pattern.test(this.stderr()));
  }

  /** Waits until `find` returns something. Fails if the program ends before. */
  untilFound<Value>(what: string, find: () => Value): Promise<NonNullable<Value>> {
    const ask = (): Value => {
      const found = find();
      if (!found && this.#hasEnded) assert.fail(`It ended without ${what}: ${this.tail()}`);
      return found;
    };
    return until(what, ask, { timeoutMs: 600_000, intervalMs: 100, context: () => this.tail() });
  }

  /** Waits for an end with this exit code, and returns stdout. */
  async output(exitCode = 0): Promise<string> {
    const code = await this.ended;
    assert.equal(code, exitCode, `Exit code ${code} instead of ${exitCode}: ${this.tail()}`);
    return this.stdout();
  }

  /** Like `output`, but returns stdout and stderr as one line, so that a pattern need not know where messages wrap. */
  async said(exitCode = 0): Promise<string> {
    return ((await this.output(exitCode)) + this.stderr()).replace(/\s+/g, " ");
  }

  async json<Value = Record<string, unknown>>(exitCode = 0): Promise<Value> {
    return JSON.parse(await this.output(exitCode));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.child.kill("SIGKILL");
    await this.ended;
  }
}
