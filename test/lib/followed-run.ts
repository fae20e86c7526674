import { cp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Goodput, Run } from "@dekuper/client";
import type { RunStatus } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { type CommandLine, runJson, start } from "./command-line.ts";
import type { NetworkFixture } from "./network-fixture.ts";
import { until } from "./until.ts";

interface Project {
  /** The task file. */
  readonly task: { readonly name: string } & Readonly<Record<string, unknown>>;
  /** A folder whose files lie beside it. */
  readonly from?: string;
  readonly files?: Readonly<Record<string, string>>;
  readonly env?: Readonly<Record<string, string>>;
  /** More flags of `dekuper run`. */
  readonly flags?: readonly string[];
}

/** A run under `dekuper run`, in a folder and with a consumer of its own. */
export class FollowedRun implements AsyncDisposable {
  readonly consumer: NetworkFixture;
  readonly folder: string;
  readonly name: string;
  readonly env: Readonly<Record<string, string>>;
  /** The lines of stdout, with the times at which they came, in seconds. */
  readonly lines: { readonly text: string; readonly at: number }[] = [];
  command!: CommandLine;

  private constructor(consumer: NetworkFixture, folder: string, { task, env }: Project) {
    this.consumer = consumer;
    this.folder = folder;
    this.name = task.name;
    this.env = { ...env, DEKUPER_STATE: consumer.stateDir };
  }

  static async start(network: NetworkFixture, project: Project): Promise<FollowedRun> {
    const folder = scratchFolder();
    if (project.from !== undefined) await cp(project.from, folder, { recursive: true });
    await writeFile(join(folder, "task.yaml"), JSON.stringify(project.task));
    for (const [name, text] of Object.entries(project.files ?? {})) await writeFile(join(folder, name), text);
    const run = new FollowedRun(await network.consumer(), folder, project);
    run.follow(...(project.flags ?? []));
    return run;
  }

  follow(...flags: string[]): void {
    this.command = start(
      "dekuper",
      ["run", join(this.folder, "task.yaml"), "--to", join(this.folder, "got"), "--yes", "--wait", ...flags],
      this.env,
    );
    let rest = "";
    this.command.child.stdout?.on("data", (piece: string) => {
      const texts = (rest + piece).split("\n");
      rest = texts.pop() ?? "";
      this.lines.push(...texts.map((text) => ({ text, at: performance.now() / 1000 })));
    });
  }

  /** Ends the follower as a power failure would. */
  async switchOff(): Promise<void> {
    this.command.child.kill("SIGKILL");
    await this.command.ended;
  }

  /** Waits for such a line, from the one with this index on. */
  line(pattern: RegExp, from: number = this.lines.length): Promise<FollowedRun["lines"][number]> {
    return until(`${pattern}`, () => {
      const found = this.lines.slice(from).find(({ text }) => pattern.test(text));
      if (found !== undefined || this.command.child.exitCode === null) return found;
      throw new Error(`The run ended without ${pattern}.`);
    }).catch((cause: Error) => {
      throw new Error(`${cause.message}\n${this.tail()}`, { cause });
    });
  }

  tail(): string {
    return `${this.command.stderr().slice(-3_000)}\n${this.command.stdout().slice(-2_000)}`;
  }

  /** Runs `dekuper VERB NAME ... --json`. */
  ask<Value = Record<string, unknown>>(
    verb: string,
    flags: readonly string[] = [],
    exitCode = 0,
  ): Promise<Value> {
    return runJson([verb, this.name, ...flags, "--json"], { env: this.env, exitCode });
  }

  async goodput(): Promise<Goodput> {
    return (await this.ask<{ goodput: Goodput }>("show")).goodput;
  }

  async record(): Promise<Run> {
    const all = await this.consumer.session.runs.all();
    return all.find(({ taskId }) => all.every(({ spec }) => spec.after !== taskId)) as Run;
  }

  async provider(site = 0): Promise<LocalProvider> {
    return this.consumer.providerOf(await this.record(), site);
  }

  async status(site = 0): Promise<RunStatus> {
    const { node, taskId, index } = (await this.record()).leases[site] as Run["leases"][number];
    return this.consumer.session.links.ask(node, "status", { taskId, index });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.switchOff();
    await this.ask("stop", ["--now"]).catch(() => undefined); // it may never have begun
  }
}

/** Runs `dekuper node ...` as a provider's owner. */
export function asOwner({ nodeDir }: LocalProvider, ...args: string[]): Promise<unknown> {
  return runJson(["node", ...args, "--config", join(nodeDir, "node.yaml"), "--json"]);
}
