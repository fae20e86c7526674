import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { shellQuote } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { mayUsePool } from "./command-pool.ts";
import { approveTask } from "./consent.ts";
import { type Env, Program, type ProgramOptions } from "./program.ts";
import { RELEASE, smallTask, type TaskFields } from "./tasks.ts";

/** The checkout's command. */
export const DEKUPER: string = join(import.meta.dirname, "../../cli/bin/dekuper.mjs");

export interface UserOptions {
  /** Its `network.json` names the market, and may hold the key. Default: an empty folder. */
  readonly stateDir?: string;
  /** Default: an empty folder. */
  readonly project?: string;
  readonly env?: Env | undefined;
}

/** A person who types commands in a project folder. Disposing kills those that still run. */
export class User implements AsyncDisposable {
  /** Path of the installed `dekuper`. Setting it changes the version, and keeps the state. */
  command: string = DEKUPER;
  readonly stateDir: string;
  readonly project: string;
  readonly env: Env;
  #programs: Program[] = [];

  constructor({ stateDir = scratchFolder(), project = scratchFolder(), env }: UserOptions = {}) {
    this.stateDir = stateDir;
    this.project = project;
    this.env = {
      DEKUPER_STATE: stateDir,
      XDG_CONFIG_HOME: join(stateDir, "config"),
      DEKUPER_ALLOW_UNISOLATED: "1", // for machines without user namespaces
      ...env,
    };
  }

  /** Returns the same user with more variables, or in another folder. */
  with({ env, project = this.project }: Omit<UserOptions, "stateDir">): User {
    return this.#twin({ stateDir: this.stateDir, project, env: { ...this.env, ...env } });
  }

  /** Returns the same user on a machine that has only the network file and the key. */
  otherMachine(): User {
    const network = readFileSync(join(this.stateDir, "network.json"));
    return this.#twin({ stateDir: scratchFolder({ "network.json": network }) });
  }

  path(...parts: string[]): string {
    return resolve(this.project, ...parts);
  }

  write(files: Parameters<typeof writeFiles>[1]): void {
    writeFiles(this.project, files);
  }

  has(path: string): boolean {
    return existsSync(this.path(path));
  }

  read(path: string): string {
    return readFileSync(this.path(path), "utf8");
  }

  /** Writes a `smallTask` to NAME.yaml, approves what it names, and returns the file's name. */
  task(name: string, command: string, fields?: TaskFields): string {
    return this.writeTask(`${name}.yaml`, smallTask(name, command, fields));
  }

  /** Writes a task file, approves what it names, and returns its path. */
  writeTask(path: string, task: object): string {
    this.write({ [path]: JSON.stringify(task) });
    approveTask(this.stateDir, this.path(path), task);
    return path;
  }

  /** Starts `dekuper ARGS`. */
  start(...args: string[]): Program {
    return this.program(process.execPath, [this.command, ...args], { isPooled: this.#isPooled() });
  }

  startOnTerminal(...args: string[]): Program {
    return this.program(process.execPath, [this.command, ...args], { hasTerminal: true });
  }

  /** Runs `dekuper --yes ARGS`, which must succeed, and returns its stdout. */
  run(...args: string[]): Promise<string> {
    return this.start("--yes", ...args).output();
  }

  /** Runs `dekuper --json --yes ARGS`, which must succeed. */
  json<Value = Record<string, unknown>>(...args: string[]): Promise<Value> {
    return this.start("--json", "--yes", ...args).json();
  }

  /** Starts lines of bash in which `dekuper` is the user's command. They end at the first failure. */
  shell(lines: string): Program {
    return this.program("bash", ["-ec", `dekuper() { ${this.#commandLine()} "$@"; }\n${lines}`]);
  }

  /** Starts a Python program that can import `dekuper`. */
  python(code: string): Program {
    const env = {
      DEKUPER_COMMAND: this.#commandLine(),
      PYTHONPATH: join(import.meta.dirname, "../../packages/python"),
    };
    return this.program("python3", ["-B", "-c", code], { env });
  }

  /** Starts any program with the user's folder and variables. */
  program(file: string, args: readonly string[], { env, ...options }: ProgramOptions = {}): Program {
    const program = new Program(file, args, { cwd: this.project, env: { ...this.env, ...env }, ...options });
    this.#programs.push(program);
    return program;
  }

  /** Waits until the log of a run, or of a controller, shows this. */
  async untilLogged(run: string, pattern: RegExp): Promise<void> {
    await using logs = this.start("logs", run, "--follow");
    await logs.until(pattern);
    // A kill would cost the pool a process.
    if (this.#isPooled() && logs.child.kill("SIGINT")) await logs.ended;
  }

  /** Lets a script continue that waits in `HOLD`. The pod may end before its shell answers, so the exit code says nothing. */
  async release(run: string): Promise<void> {
    await this.start("shell", run, "--", ...RELEASE).ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child } of this.#programs.splice(0)) child.kill("SIGKILL");
  }

  #isPooled(): boolean {
    return this.command === DEKUPER && mayUsePool(this.env);
  }

  #commandLine(): string {
    return [process.execPath, this.command].map(shellQuote).join(" ");
  }

  #twin(options: UserOptions): User {
    const twin = new User(options);
    twin.command = this.command;
    twin.#programs = this.#programs;
    return twin;
  }
}
