import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Volume } from "@dekuper/client";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { type CommandLine, startProgram } from "./command-line.ts";
import type { NetworkFixture } from "./network-fixture.ts";
import { root } from "./run-suite.ts";
import { until } from "./until.ts";

const USUAL = { template: "batch", cpu: 1, memory: "64Mi", storage: "128Mi", duration: "20m" };
/** Prints the volume's files with their first lines. */
export const SHOW = `echo "has:$(for f in $(find . -type f | sort); do printf ' %s=%s' "\${f#./}" "$(head -1 $f | cut -c1-20)"; done)."`;
/** Waits for `VolumeUser.release`. */
export const HOLD = "echo holding; until [ -e /tmp/go ]; do sleep 0.2; done";

/** A new account with one project, whose tasks work in the volume `data`. */
export class VolumeUser {
  /** The installed command. */
  command: string = join(root, "cli", "bin", "dekuper.mjs");
  readonly consumer: NetworkFixture;
  private readonly cwd = scratchFolder();

  constructor(consumer: NetworkFixture) {
    this.consumer = consumer;
  }

  dekuper(...args: string[]): CommandLine {
    const env = { DEKUPER_STATE: this.consumer.stateDir };
    return startProgram(process.execPath, [this.command, "--yes", ...args], { cwd: this.cwd, env });
  }

  /** Starts a run. Without a provider, it may be at any. */
  start(name: string, at: LocalProvider | undefined, script: string, ...flags: string[]): CommandLine {
    const task = { ...USUAL, name, command: `cd /data; ${script}`, volumes: { data: "/data" } };
    writeFileSync(join(this.cwd, `${name}.yaml`), JSON.stringify(task));
    const only = at ? ["--only", at.operator.address] : [];
    return this.dekuper("run", `${name}.yaml`, "--wait", ...only, ...flags);
  }

  /** Starts a run that does `before`, and `after` once it is released. Returns when it waits. */
  async hold(name: string, at: LocalProvider | undefined, before: string, after = ":"): Promise<CommandLine> {
    const line = this.start(name, at, `${before}; ${HOLD}; ${after}`);
    await line.until(/^holding$/m);
    return line;
  }

  /** Lets a run of `hold` go on to its end, and returns all that its command has printed. */
  async release(name: string, line: CommandLine): Promise<string> {
    await this.dekuper("shell", name, "--", "touch", "/tmp/go").ended;
    return textOf(line);
  }

  /** Returns what a new run finds, such as `a=1 b=2`. Then it does `script`. */
  async look(at: LocalProvider, script = ":", ...flags: string[]): Promise<string> {
    return foundIn(await textOf(this.start("look", at, `${SHOW}; ${script}`, ...flags)));
  }

  async copies(): Promise<Volume[]> {
    const line = this.dekuper("volume", "list", "--json");
    await textOf(line);
    return (JSON.parse(line.stdout()).volumes as Volume[]).filter(({ kind }) => kind === "named");
  }

  async untilSaved(): Promise<void> {
    await until("a save of the volume", async () => (await this.copies()).length > 0);
  }
}

/** Waits until a command has succeeded. */
export async function textOf(line: CommandLine): Promise<string> {
  assert.equal(await line.ended, 0, line.stderr() + line.stdout());
  return line.stderr() + line.stdout();
}

/** Returns what the last `SHOW` has printed. */
export const foundIn = (text: string): string => [...text.matchAll(/^has: ?(.*)\.$/gm)].at(-1)?.[1] ?? text;
