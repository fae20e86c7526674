import { cp } from "node:fs/promises";
import type { RunStatus } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { Run } from "../../packages/client/src/model/run.ts";
import type { Goodput } from "../../packages/client/src/run/read/goodput.ts";
import type { Consumer } from "./consumer.ts";
import { jsonHere } from "./in-process.ts";
import type { TestMarket } from "./market.ts";
import type { Env, Program } from "./program.ts";
import type { User } from "./user.ts";

interface Project {
  /** The task file. */
  readonly task: { readonly name: string } & Readonly<Record<string, unknown>>;
  /** A folder whose files lie beside it. */
  readonly from?: string;
  readonly files?: Readonly<Record<string, string>>;
  readonly env?: Env;
  /** More flags of `dekuper run`. */
  readonly flags?: readonly string[];
}

/** A run under `dekuper run`, in a folder and with a consumer of its own. */
export class FollowedRun implements AsyncDisposable {
  readonly consumer: Consumer;
  readonly user: User;
  readonly name: string;
  /** The lines of stdout, with the times at which they came, in seconds. */
  readonly lines: { readonly text: string; readonly at: number }[] = [];
  command!: Program;

  private constructor(consumer: Consumer, { task, env }: Project) {
    this.consumer = consumer;
    this.user = consumer.user.with({ env });
    this.name = task.name;
  }

  static async start(market: TestMarket, project: Project): Promise<FollowedRun> {
    const run = new FollowedRun(await market.consumer(), project);
    if (project.from !== undefined) await cp(project.from, run.user.project, { recursive: true });
    run.user.writeTask("task.yaml", project.task);
    run.user.write({ ...project.files });
    run.follow(...(project.flags ?? []));
    return run;
  }

  follow(...flags: string[]): void {
    this.command = this.user.start(
      "run",
      "task.yaml",
      ...(flags.includes("--to") ? [] : ["--to", "got"]),
      "--yes",
      "--wait",
      "--verbose",
      ...flags,
    );
    let rest = "";
    this.command.child.stdout?.on("data", (piece: string) => {
      const texts = (rest + piece).split("\n");
      rest = texts.pop() ?? "";
      this.lines.push(...texts.map((text) => ({ text, at: performance.now() / 1000 })));
    });
  }

  /** Ends the follower as a power failure would. */
  switchOff(): Promise<void> {
    return this.command[Symbol.asyncDispose]();
  }

  /** Waits for such a line, from the one with this index on. */
  line(pattern: RegExp, from: number = this.lines.length): Promise<FollowedRun["lines"][number]> {
    return this.command.untilFound(`${pattern}`, () =>
      this.lines.slice(from).find(({ text }) => pattern.test(text)),
    );
  }

  /** Runs `dekuper VERB NAME FLAGS --json`. */
  ask<Value = Record<string, unknown>>(verb: string, flags: readonly string[] = []): Promise<Value> {
    return this.user.start(verb, this.name, ...flags, "--json").json();
  }

  async goodput(): Promise<Goodput> {
    return (await jsonHere<{ goodput: Goodput }>(this.user, "show", this.name)).goodput;
  }

  async record(): Promise<Run> {
    const all = await this.consumer.session.runs.all();
    return all.find(({ taskId }) => all.every(({ spec }) => spec.after !== taskId)) as Run;
  }

  async provider(site = 0): Promise<LocalProvider> {
    return this.consumer.providerOf(await this.record(), site);
  }

  async status(site = 0): Promise<RunStatus> {
    const { node, taskId, index, job } = (await this.record()).leases[site] as Run["leases"][number];
    return this.consumer.session.links.ask(node, "status", { taskId, index, job });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.switchOff();
    await this.ask("stop", ["--now"]).catch(() => undefined); // it may never have begun
  }
}
