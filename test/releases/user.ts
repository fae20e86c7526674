import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { Network } from "@dekuper/protocol";
import type { Hex } from "viem";
import { identify, isAlive, type ProcessIdentity } from "../../cli/src/processes.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { type CommandLine, startProgram } from "../lib/command-line.ts";
import { until } from "../lib/until.ts";
import { keysOf } from "./snapshots.ts";
import type { Version } from "./version.ts";

/** An offer has this key only after some run at several providers has measured the link, so no tour can promise it. */
const MEASURED_KEY = ".offer.links.uploadBytesPerSecond";
/** The value of `TOKEN` in every user's shell. */
export const SECRET = "hf_wJx41QmZpL0aTe7RkVb93s";

/** A person who types commands in a project folder. */
export class User {
  /** The installed version. Setting it upgrades the command and keeps its state. */
  version: Version;
  readonly project: string = scratchFolder();
  readonly stateDir: string;
  readonly privateKey: Hex;
  /** The JSON keys of all answers so far: see `keysOf`. */
  readonly keys = new Set<string>();
  private readonly started: CommandLine[] = [];
  private readonly background: ProcessIdentity[] = [];

  constructor(version: Version, network: Network, privateKey: Hex) {
    this.version = version;
    this.privateKey = privateKey;
    this.stateDir = scratchFolder({ "network.json": JSON.stringify({ ...network, burnerKey: privateKey }) });
  }

  /** Writes NAME.yaml, a small task with a shell script, and returns the file's name. */
  task(name: string, command: string, { gpu, ...more }: Readonly<Record<string, unknown>> = {}): string {
    const resources = { gpu, cpu: 1, memory: "64Mi", storage: "64Mi", duration: "30m" };
    this.write({
      [`${name}.yaml`]: JSON.stringify({ name, template: "batch", command, resources, ...more }),
    });
    return `${name}.yaml`;
  }

  write(files: Readonly<Record<string, string>>): void {
    writeFiles(this.project, files);
  }

  has(path: string): boolean {
    return existsSync(resolve(this.project, path));
  }

  read(path: string): string {
    return readFileSync(resolve(this.project, path), "utf8");
  }

  /** Starts `dekuper ARGS`. */
  start(...args: string[]): CommandLine {
    return this.node(this.version.command, ...args);
  }

  /** Starts a program for Node.js. */
  node(...args: string[]): CommandLine {
    const env = { DEKUPER_STATE: this.stateDir, XDG_CONFIG_HOME: this.stateDir, TOKEN: SECRET };
    const line = startProgram(process.execPath, args, { cwd: this.project, env });
    this.started.push(line);
    return line;
  }

  /** Runs `dekuper COMMAND ARGS --json`, which must succeed. `command` also names the answer in the snapshots. */
  json<Value = Record<string, unknown>>(command: string, ...args: string[]): Promise<Value> {
    return this.answerOf(command, this.start("--json", "--yes", ...command.split(" "), ...args));
  }

  /** Waits until a command has ended with this exit code, and returns its JSON. */
  async answerOf<Value = Record<string, unknown>>(
    name: string,
    line: CommandLine,
    exitCode = 0,
  ): Promise<Value> {
    assert.equal(await line.ended, exitCode, `${name}: ${line.stdout()}\n${line.stderr()}`);
    const answer = JSON.parse(line.stdout());
    for (const key of keysOf(answer)) if (!key.includes(MEASURED_KEY)) this.keys.add(`${name}: ${key}`);
    const follower = name === "run --detach" ? identify(answer.pid) : undefined;
    if (follower !== undefined) this.background.push(follower);
    return answer;
  }

  /** Tells whether a process of `run --detach` is alive. */
  hasBackground(): boolean {
    return this.background.some(isAlive);
  }

  /** Waits until the processes of `run --detach` have ended. */
  async untilBackgroundEnded(): Promise<void> {
    await until("the end of the background process", () => !this.hasBackground());
  }

  /** Ends the processes that a failed test has left. */
  async endAll(): Promise<void> {
    for (const { child } of this.started) child.kill("SIGKILL");
    await this.endBackground();
  }

  /** Ends the processes of `run --detach`. Their runs go on. */
  async endBackground(): Promise<void> {
    await Promise.all(this.background.map((identity) => stopProcess({ name: "run", identity, logFile: "" })));
  }
}
