import { resolve } from "node:path";
import { watchRun } from "@dekuper/client";
import type { RunStatus, TaskFile } from "@dekuper/protocol";
import type { RunEvent } from "../../packages/client/src/lease/watch/watch-options.ts";
import type { Run } from "../../packages/client/src/model/run.ts";
import { openCheckpointStore } from "../../packages/client/src/node/checkpoint-folder.ts";
import { root } from "../lib/run-suite.ts";
import type { Consumer, ScriptTask } from "./consumer.ts";
import { until } from "./until.ts";

type Over = RunEvent & { readonly kind: "over" };

const PRINTED = /^(?:step|sync) (\d+) {2}loss (\d+\.\d+)/;
/** The line of `dekuper.torch`, with the steps of the whole run. */
const REPORTED = /^dekuper: step (?:\d+ here, run at )?(\d+)/;
const ENDLESS = {
  env: { OMP_NUM_THREADS: "1", GLOO_SOCKET_IFNAME: "eth0", STEPS: "100000000", SYNCS: "1000000" },
  resources: { cpu: 1, memory: "1Gi", storage: "1Gi", duration: "2h" },
};

/** Follows an example that prints `step 50  loss 0.1234`. Keeps its checkpoints and replaces lost providers as `dekuper run` does. */
export class TrainingWatch {
  readonly consumer: Consumer;
  /** The last event. */
  over!: Promise<Over>;
  /** With its newest providers. */
  run!: Run;
  /** What each provider said last. */
  sites: readonly (RunStatus | undefined)[] = [];
  /** Lines of all workers, in the order in which they came. */
  readonly lines: string[] = [];
  /** The step that a worker printed last. */
  step = 0;
  private kept = 0;
  private readonly rests = new Map<number, string>();
  private readonly closed = new AbortController();

  private constructor(consumer: Consumer) {
    this.consumer = consumer;
  }

  /** Starts an example that trains until it is stopped. `lostAfter`: how long a provider may be away, seconds. */
  static async start(
    consumer: Consumer,
    name: string,
    more: Partial<TaskFile> = {},
    { lostAfter, at }: Pick<ScriptTask, "at"> & { readonly lostAfter?: number | undefined } = {},
  ): Promise<TrainingWatch> {
    const [watch, change] = [new TrainingWatch(consumer), { ...ENDLESS, ...more }];
    const run = await consumer.startExample(name, change, at);
    const checkpoints = (site: number) => openCheckpointStore(consumer.state.path(run.taskId, `${site}`));
    const replace = async (lost: Run, site: number): Promise<Run> => {
      const task = await consumer.load(resolve(root, "examples", name, "task.yaml"), change, {
        salt: lost.spec.salt,
      });
      return consumer.replace({ run: lost, task, checkpoints, site });
    };
    const { signal } = watch.closed;
    watch.run = run;
    watch.over = watch.read(watchRun({ ...consumer.session, run, checkpoints, replace, lostAfter, signal }));
    watch.over.catch(() => undefined);
    return watch;
  }

  /** Waits until the training is further than ever before. Fails after `most` seconds. */
  progress(most?: number): Promise<void> {
    const before = this.step;
    return this.until(`step after ${before}`, () => this.step > before, most);
  }

  /** Waits until a worker prints such a line, from the one with this index on. */
  line(pattern: RegExp, from: number = this.lines.length): Promise<void> {
    return this.until(`${pattern}`, () => this.lines.slice(from).some((line) => pattern.test(line)));
  }

  /** Waits until each provider has copied another checkpoint than now. */
  newCheckpoints(): Promise<void> {
    const digests = () => this.run.leases.map((_, site) => this.sites[site]?.checkpoint?.digest);
    const before = digests();
    return this.until("new checkpoint", () =>
      digests().every((digest, site) => digest && digest !== before[site]),
    );
  }

  /** Waits until this client has copied a further checkpoint. */
  keptCheckpoint(): Promise<void> {
    const { kept } = this;
    return this.until("copy of a checkpoint", () => this.kept > kept);
  }

  /** The lowest step in the lines from this index on. */
  earliestStep(from: number): number {
    return Math.min(
      ...this.lines
        .slice(from)
        .flatMap((line) => PRINTED.exec(line)?.[1] ?? [])
        .map(Number),
    );
  }

  /** Waits until something holds. Fails after `most` seconds, with the last lines. */
  async until(what: string, holds: () => boolean, most = 400): Promise<void> {
    const context = (): string => this.lines.slice(-40).join("\n");
    await until(what, holds, { timeoutMs: most * 1000, intervalMs: 100, context });
  }

  /** Losses of steps that were taken twice: before a restart and after it. */
  repeated(): { readonly step: number; readonly losses: readonly number[] }[] {
    const printed = this.lines.flatMap((line) => {
      const [, step, loss] = PRINTED.exec(line) ?? [];
      return step === undefined ? [] : [{ step: Number(step), loss: Number(loss) }];
    });
    return [...Map.groupBy(printed, ({ step }) => step)]
      .filter(([, { length }]) => length > 1)
      .map(([step, same]) => ({ step, losses: same.map(({ loss }) => loss) }));
  }

  [Symbol.dispose](): void {
    this.closed.abort();
  }

  private async read(events: AsyncIterable<RunEvent>): Promise<Over> {
    for await (const event of events) {
      if ("words" in event) this.lines.push(`(${event.words})`);
      if (event.kind === "over") return event;
      if (event.kind === "status") this.sites = event.sites;
      if (event.kind === "checkpoint") this.kept++;
      if (event.kind === "replaced") this.run = event.run;
      if (event.kind !== "log") continue;
      const text = (this.rests.get(event.rank) ?? "") + Buffer.from(event.bytes).toString();
      const lines = text.split("\n");
      this.rests.set(event.rank, lines.pop() ?? "");
      this.lines.push(...lines);
      for (const line of lines)
        this.step = Math.max(this.step, Number((PRINTED.exec(line) ?? REPORTED.exec(line))?.[1] ?? 0));
    }
    throw new Error("the run's events ended");
  }
}
