/** Knows from the providers' side which models the user has downloaded, and looks for each of them on the disk. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Outcome } from "@dekuper/protocol";
import type { Hex } from "viem";
import { memorySink } from "../../../src/data/sink.ts";
import { fetchCheckpoint } from "../../../src/lease/resume/fetch-checkpoint.ts";
import { createDiskFiles } from "../../../src/node/host/files.ts";
import type { RecordStore } from "../../../src/run/host.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import type { Pod, PodObserver } from "../pod.ts";
import { KEY } from "../terminal.ts";
import { short, type World } from "../world.ts";
import type { DiskMachine } from "./disk.ts";

/** What a run's command has left, once the run has been downloaded. */
export interface Model {
  /** The run's record at that time. */
  readonly record: RunRecord;
  readonly outcome: Outcome;
  readonly env: Readonly<Record<string, string>>;
  /** The contents of the files in CHECKPOINT_DIR and in /output. */
  readonly weights: string;
  readonly output: string;
  /** True until its provider has deleted it. */
  isAtProvider: boolean;
  /** True until the user deletes the run. A success's files outlive that. */
  hasRun: boolean;
}

export class ModelBooks implements PodObserver {
  /** The models that the user has not given up. */
  readonly models = new Set<Model>();
  /** The model from which the user has asked the next run to start. */
  base: Model | undefined;
  readonly #world: World;
  readonly #machine: DiskMachine;
  readonly #root: string;
  /** The ended runs that have not been downloaded yet. */
  readonly #ended = new Map<Hex, Omit<Model, "record" | "isAtProvider" | "hasRun">>();

  /** `root` has the user's projects. */
  constructor(world: World, machine: DiskMachine, root: string) {
    [this.#world, this.#machine, this.#root] = [world, machine, root];
  }

  onSaved = (): void => undefined;

  onStarted({ round }: Pod): void {
    const { base } = this;
    if (base === undefined) return;
    if (!base.isAtProvider) this.#world.reached.add(`resume of a ${base.outcome} that no provider has`);
    if (JSON.stringify(round?.saved) !== base.weights)
      this.#world.fail("the newest saved work is found", `It starts from ${JSON.stringify(round?.saved)}.`);
  }

  onEnded({ taskId, round }: Pod, outcome: Outcome): void {
    if (round?.saved === undefined) return;
    const [weights, output] = [JSON.stringify(round.saved), JSON.stringify({ taskId, round: round.number })];
    this.#ended.set(taskId, { outcome, env: round.spec.env, weights, output });
  }

  /** Notes the runs that have been downloaded since the last call, and then requires every model to be on the disk. */
  async check(): Promise<void> {
    for (const record of this.#machine.records.values()) {
      const { taskId = "0x" } = record.run?.leases[0] ?? {};
      const ended = record.isDelivered && this.#ended.get(taskId);
      if (!ended) continue;
      this.#ended.delete(taskId);
      this.models.add({ ...ended, record, isAtProvider: true, hasRun: true });
      this.#world.note(`run ${short(record.id)} has left ${ended.weights}`, `model of a ${ended.outcome}`);
    }
    const textsOf = (pattern: string): string[] =>
      globSync(pattern, { cwd: this.#root }).map((path) => readFileSync(join(this.#root, path), "utf8"));
    const [weights, outputs] = [textsOf("**/checkpoint/state"), textsOf("**/output/result")];
    for (const model of this.models) {
      const fail = (what: string): void =>
        this.#world.fail("no downloaded model is lost", `Run ${short(model.record.id)} has lost ${what}.`);
      if (model.outcome === "Success" && !weights.includes(model.weights)) fail("its checkpoint/");
      if (model.outcome === "Success" && !outputs.includes(model.output)) fail("its output/");
      if (!model.hasRun || (await this.#storedWeights(model)) === model.weights) continue;
      if (!this.#isContinued(model)) fail("the save from which it resumes");
      this.#world.reached.add("continued model");
      this.models.delete(model);
    }
    this.#requireStoredOnce();
  }

  /** Notes that the user has deleted a run, or this machine's copies of it. */
  forget(id: Hex, isDeleted: boolean): void {
    for (const model of this.models) {
      if (model.record.id !== id) continue;
      if (model.outcome !== "Success") this.models.delete(model);
      else if (isDeleted) model.hasRun = false;
    }
  }

  /** Returns what `fetch --checkpoint` gets without any provider. */
  async #storedWeights({ record }: Model): Promise<string | undefined> {
    const checkpoints = createDiskFiles(this.#machine.state, {} as RecordStore, {}).checkpoints(record);
    const sink = memorySink();
    await fetchCheckpoint({ key: KEY, run: record.run, checkpoints, sink } as never).catch(
      ({ code, stack }: Error & { code?: string }) => {
        if (code !== "NOT_FOUND") this.#world.fail("no error is a surprise", `${stack}`);
      },
    );
    const bytes = sink.files.get("state");
    return bytes && Buffer.from(bytes).toString();
  }

  /** An unfinished model may go once the same training has been finished from it. */
  #isContinued({ record: { id }, outcome, env }: Model): boolean {
    const isFinish = (later: Model): boolean =>
      later.record.resumes === id &&
      later.outcome === "Success" &&
      JSON.stringify(later.env) === JSON.stringify(env);
    return outcome !== "Success" && [...this.models].some(isFinish);
  }

  #requireStoredOnce(): void {
    const { state, records } = this.#machine;
    for (const { record, outcome } of this.models) {
      const { spec, taskId } = record.run ?? {};
      const folder = join(state, "checkpoints", `${spec?.after === undefined ? spec?.salt : taskId}`);
      if (outcome === "Success" && records.get(record.id)?.isClosed && globSync("*/0x*", { cwd: folder })[0])
        this.#world.fail("a final checkpoint is stored once", `Run ${short(record.id)} has a second copy.`);
    }
  }
}
