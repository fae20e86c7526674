import assert from "node:assert/strict";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { Volume } from "../../packages/client/src/data/volumes/list.ts";
import type { Consumer } from "../kit/consumer.ts";
import { jsonHere } from "../kit/in-process.ts";
import type { Program } from "../kit/program.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

/** Prints the volume's files with their first lines. */
export const SHOW = `echo "has:$(for f in $(find . -type f | sort); do printf ' %s=%s' "\${f#./}" "$(head -1 $f | cut -c1-20)"; done)."`;

/** A new account with one project, whose tasks work in the volume `data`. */
export class VolumeUser {
  readonly consumer: Consumer;

  constructor(consumer: Consumer) {
    this.consumer = consumer;
  }

  dekuper(...args: string[]): Program {
    return this.consumer.user.start("--yes", ...args);
  }

  /** Starts a run. Without a provider, it may be at any. */
  start(name: string, at: LocalProvider | undefined, script: string, ...flags: string[]): Program {
    const fields = { volumes: { data: "/data" }, resources: { storage: "128Mi" } };
    const file = this.consumer.user.task(name, `cd /data || exit; ${script}`, fields);
    const only = at ? ["--only", at.operator.address] : [];
    return this.dekuper("run", file, "--wait", ...only, ...flags);
  }

  /** Starts a run that does `before`, and `after` once it is released. Returns when it waits. */
  async hold(name: string, at: LocalProvider | undefined, before: string, after = ":"): Promise<Program> {
    const line = this.start(name, at, `${before}; echo holding; ${HOLD}; ${after}`);
    await line.until(/^holding$/m);
    return line;
  }

  /** Lets a run of `hold` go on to its end, and returns all that its command has printed. */
  async release(name: string, line: Program): Promise<string> {
    await this.consumer.user.release(name);
    return textOf(line);
  }

  /** Returns what a new run finds, such as `a=1 b=2`. Then it does `script`. */
  async look(at: LocalProvider, script = ":", ...flags: string[]): Promise<string> {
    return foundIn(await textOf(this.start("look", at, `${SHOW}; ${script}`, ...flags)));
  }

  async copies(): Promise<Volume[]> {
    const { volumes } = await jsonHere<{ volumes: Volume[] }>(this.consumer.user, "volume", "list");
    return volumes.filter(({ kind }) => kind === "named");
  }

  async untilSaved(): Promise<void> {
    await until("a save of the volume", async () => (await this.copies()).length > 0, { intervalMs: 2_000 });
  }
}

/** Waits until a command has succeeded. */
export async function textOf(line: Program): Promise<string> {
  assert.equal(await line.ended, 0, line.stderr() + line.stdout());
  return line.stderr() + line.stdout();
}

/** Returns what the last `SHOW` has printed. */
export const foundIn = (text: string): string => [...text.matchAll(/^has: ?(.*)\.$/gm)].at(-1)?.[1] ?? text;
