/**
 * Decides whether an earlier trial has done the work of a new one.
 *
 * A trial's work is its code, its data and its values. Its name and its limits, such as time, memory and allowed hosts, are
 * no part of it: raising them for the trials that failed must not pay for the others again.
 */

import { shellQuote, type TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import { changedInputs, inputComparer, inputDigestsOf } from "../../lease/upload/changed-inputs.ts";
import type { Run } from "../../model/run.ts";
import { createInputTrees } from "../../task/input-trees.ts";
import { isSameSpec } from "../../task/same-work.ts";
import type { PreparedTask } from "../../task/task.ts";
import { COMMAND_KEY, isOverride, MASKED_VALUE, type TrialValues } from "../../task/trials.ts";
import type { Account } from "../account.ts";
import { revealSharedSecrets } from "../secrets.ts";
import { restoreTask } from "../stored-task.ts";
import type { TrialRun } from "./group.ts";

/** A trial that is being submitted. Its values are not masked. */
export interface WantedTrial {
  readonly values: TrialValues;
  readonly task: PreparedTask;
  /** The folder that its position in the command would give it. */
  readonly to?: string | undefined;
}

type RecordedInputs = Pick<NonNullable<Run["inputs"]>, "content" | "files">;

const isSavedTaskFile = (path: string): boolean => path.endsWith(".task.yaml");

/** A swept `lr` sets `LR` if the task has that variable. */
const keyFor = (map: Readonly<Record<string, string>>, name: string): string =>
  Object.hasOwn(map, name) || isOverride(name)
    ? name
    : (Object.keys(map).find((key) => key.toLowerCase() === name.toLowerCase()) ?? name);

/** Returns a spec without what differs between the trials of a sweep. */
function withoutValues(spec: TaskSpec, values: TrialValues): TaskSpec {
  const env = { ...spec.env };
  let { command } = spec;
  for (const [name, value] of Object.entries(values)) {
    const word = `${name}=${value}`;
    // The interpreter in front of a list's script follows from its line.
    if (name === COMMAND_KEY) command = command.slice(-1).map((script) => script.replaceAll(value, ""));
    else if (!isOverride(name)) env[keyFor(spec.env, name)] = "";
    else command = command.flatMap((part) => (part === word ? [] : part.replaceAll(shellQuote(word), "")));
  }
  return { ...spec, env, command };
}

/** Returns a spec with the name and the limits of another. The number of GPUs stays, because it changes the batch size. */
function withLimitsOf(other: TaskSpec, spec: TaskSpec): TaskSpec {
  const { name, duration, grace, longGrace, idle, network, resources, output } = other;
  return {
    ...spec,
    ...{ name, duration, grace, longGrace, idle, network },
    resources: { ...resources, gpus: spec.resources.gpus },
    output: { ...spec.output, maxBytes: output.maxBytes },
  };
}

/** Compares earlier trials with those of one submission. All of these share their inputs, which are read at most once. */
export class TrialComparer {
  readonly #account: Account;
  readonly #first: WantedTrial;
  readonly #signal: AbortSignal | undefined;
  readonly #copies = new Map<Hex, RecordedInputs | undefined>();
  readonly #verdicts = new Map<string, boolean>();

  constructor(account: Account, first: WantedTrial, signal: AbortSignal | undefined) {
    [this.#account, this.#first, this.#signal] = [account, first, signal];
  }

  /** A record has only the fingerprint of a secret value, which is enough to recognize it. */
  hasValues(run: TrialRun, { values, task }: WantedTrial): boolean {
    const recorded = run.record.trial.values;
    if (Object.keys(recorded).length !== Object.keys(values).length) return false;
    return Object.entries(values).every(([name, value]) => {
      const own = recorded[keyFor(recorded, name)];
      if (own !== MASKED_VALUE) return own === value;
      const { env = {}, command = [] } = this.#specOf(run, task) ?? {};
      return isOverride(name) ? command.join(" ").includes(value) : env[keyFor(env, name)] === value;
    });
  }

  /** Tells whether a run has the code and data of this submission, and sweeps the same names over any values. */
  async hasCodeAndData(run: TrialRun, { values, task }: WantedTrial = this.#first): Promise<boolean> {
    const recorded = run.record.trial.values;
    const spec = this.#specOf(run, task);
    const own = Object.entries(values).map(([name, value]) => {
      const stored = recorded[keyFor(recorded, name)];
      return [name, stored === MASKED_VALUE ? value : stored];
    });
    const hasNames = own.length === Object.keys(recorded).length && own.every(([, value]) => value);
    if (spec === undefined || !hasNames) return false;
    const earlier = withLimitsOf(task.spec, withoutValues(spec, Object.fromEntries(own)));
    return isSameSpec({ spec: earlier }, { spec: withoutValues(task.spec, values) }) && this.#hasInputs(run);
  }

  #specOf({ record }: TrialRun, task: PreparedTask): TaskSpec | undefined {
    const stored = record.run ?? record.task;
    const { key } = this.#account.access(record.consumer);
    return stored && revealSharedSecrets({ spec: stored.spec }, task, key).spec;
  }

  async #hasInputs(run: TrialRun): Promise<boolean> {
    const { inputs } = this.#first.task;
    const { run: ordered, task } = run.record;
    if (inputs === undefined) return (ordered ? ordered.inputs : task?.inputs) === undefined;
    const recorded = ordered ? ordered.inputs : await this.#readCopy(run);
    if (recorded === undefined) return false;
    if (recorded.content === (await inputs.sealed(this.#signal)).content) return true;
    const verdict =
      this.#verdicts.get(recorded.content) ??
      (await this.#differsOnlyByOwnFiles(recorded, run.record.createdAt));
    this.#verdicts.set(recorded.content, verdict);
    return verdict;
  }

  /**
   * Dekuper's own files change the inputs' digest too: a result can add an empty folder or fill one, and running another script
   * saves a task file.
   */
  async #differsOnlyByOwnFiles(recorded: RecordedInputs, launchedAt: number): Promise<boolean> {
    const { inputs, spec, project } = this.#first.task;
    if (inputs === undefined) return false;
    const { digests = [], isComplete } = recorded.files ?? {};
    const files = inputs.files.filter(({ path }) => !isSavedTaskFile(path));
    // The record does not say where links point.
    if (isComplete && !inputs.folder.links?.length) {
      if (digests.filter(([path]) => !isSavedTaskFile(path)).length !== files.length) return false;
      const isChanged = inputComparer(inputs, { inputs: recorded as Run["inputs"] }, 0);
      for (const file of files) if (await isChanged(file)) return false;
      return true;
    }
    const earlier = inputs.folder.files.filter(
      ({ path, mtime }) => !isSavedTaskFile(path) || mtime <= launchedAt,
    );
    if (earlier.length === inputs.folder.files.length) return false;
    const { sealer } = this.#account.host.files;
    const from = { key: this.#account.access().key, salt: spec.salt, project: project?.name, sealer };
    const tree = createInputTrees({ ...from, inputs: { ...inputs.folder, files: earlier } }, {}).inputs;
    return (await tree?.sealed(this.#signal))?.content === recorded.content;
  }

  /** A trial that still waits has no digests yet, but a copy of its inputs. */
  async #readCopy({ record }: TrialRun): Promise<RecordedInputs | undefined> {
    const [account, signal, id] = [this.#account, this.#signal, record.task?.inputs];
    if (id === undefined || record.isClosed) return undefined;
    if (this.#copies.has(id)) return this.#copies.get(id);
    const read = async (): Promise<RecordedInputs | undefined> => {
      const { inputs } = await restoreTask(account, await account.reveal(record), signal);
      return (
        inputs && { content: (await inputs.sealed(signal)).content, files: await inputDigestsOf(inputs) }
      );
    };
    // A task that cannot be rebuilt counts as changed, so the user decides.
    this.#copies.set(id, await read().catch(() => void signal?.throwIfAborted()));
    return this.#copies.get(id);
  }
}

/** Returns the files that have been added or edited since a trial was launched. */
export async function changedFilesOf(task: PreparedTask, { record }: TrialRun): Promise<string[]> {
  const paths = record.run ? await changedInputs(task, record.run, record.createdAt) : [];
  return paths.filter((path) => !isSavedTaskFile(path));
}

/** Names what a task reads, but what no digest in its spec covers. */
export function unseenInputsOf({ spec: { volumes = [], network = [], setup } }: PreparedTask): string[] {
  const hosts = network.includes("*") ? "the Internet" : network.join(", ");
  return [
    ...volumes.map((name) => `the volume ${name}`),
    ...(hosts === "" ? [] : [`${setup === undefined ? "" : "packages and other "}downloads from ${hosts}`]),
  ];
}
