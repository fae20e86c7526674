/** Presents a run together with the runs that it resumes as one training: one curve, one cost, and the settings that changed. */

import { type FoundCurves, formatBytes, isDekuperError, type RunNote, thinned } from "@dekuper/protocol";
import type { Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import type { Account } from "../account.ts";
import { loadRun } from "../after/predecessor.ts";
import { readNote } from "../note.ts";
import { type RunOverview, recordIn } from "../overview.ts";
import type { Metrics } from "./metrics.ts";

/** A setting in which a run differs from the one that it resumes. A missing value means that the setting was not set. */
export interface ChangedSetting {
  readonly setting: string;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
}

/** One run of a training, with its settings if they are still known. */
export interface TrainingRun {
  readonly run: RunOverview;
  readonly note: RunNote | null | undefined;
}

export interface Training {
  /** The runs, oldest first. */
  readonly runs: readonly {
    readonly run: RunOverview;
    readonly isDeleted: boolean;
    readonly changes: readonly ChangedSetting[];
  }[];
  /** The cost of all runs so far, in token base units. */
  readonly cost: bigint;
}

/** Summarizes the runs of a training, which are given oldest first. */
export const trainingOf = (runs: readonly TrainingRun[]): Training => ({
  runs: runs.map((one, at) => ({
    run: one.run,
    isDeleted: isDeletedRun(one.run),
    changes: changesBetween(runs[at - 1], one),
  })),
  cost: runs.reduce((sum, { run }) => sum + run.cost, 0n),
});

const NOTE_TIMEOUT_MS = 8_000;

/** Finds the listed run that has this order. */
export const findRunByOrder = (
  runs: readonly RunOverview[],
  order: Hex | undefined,
): RunOverview | undefined => runs.find(({ tasks }) => tasks.some(({ taskId }) => taskId === order));

/** Runs on one kept machine share their order, which is all that a note names, so this machine's own knowledge comes first. */
export const resumedIdOf = ({ run, note }: TrainingRun): Hex | undefined =>
  run.local?.resumes ?? recordIn(run)?.deletion?.resumes ?? note?.resumes;

export const isDeletedRun = (run: RunOverview): boolean => recordIn(run)?.deletion !== undefined;

/** Finds the run that a run resumes, if this machine has deleted it. No listing has it, but it still counts in its training. */
export async function findDeletedResumed(
  account: Account,
  later: TrainingRun,
): Promise<RunOverview | undefined> {
  const id = resumedIdOf(later);
  const record = id && (await account.host.store.load(id));
  return record?.deletion && account.overview(record);
}

/** Finds the listed run that a run resumes. */
export function findResumedIn(runs: readonly RunOverview[], later: TrainingRun): RunOverview | undefined {
  const id = resumedIdOf(later);
  const found = id && (runs.find(({ local }) => local?.id === id) ?? findRunByOrder(runs, id));
  return found?.id === later.run.id ? undefined : found;
}

/**
 * Follows a run back through those that it resumes, and returns them oldest first. A run whose note cannot be read is listed
 * without its settings.
 */
export async function traceTraining(
  last: RunOverview,
  noteOf: (run: RunOverview) => Promise<RunNote | null | undefined>,
  findResumed: (later: TrainingRun) => Promise<RunOverview | undefined> | RunOverview | undefined,
): Promise<TrainingRun[]> {
  const runs: TrainingRun[] = [];
  let run: RunOverview | undefined = last;
  // A note can claim to resume any run, also a later one.
  while (run !== undefined && !runs.some((later) => later.run.id === run?.id)) {
    const note = isDeletedRun(run) ? null : await noteOf(run).catch(() => undefined); // its provider may be silent
    const found: TrainingRun = { run, note };
    runs.unshift(found);
    run = await findResumed(found);
  }
  return runs;
}

/** Reads a run's training from the chain and the providers. It is complete unless the provider of another machine's run is silent. */
export async function readTraining(
  account: Account,
  last: RunOverview,
  signal?: AbortSignal,
): Promise<Training> {
  const limited = () => AbortSignal.any([timeoutSignal(NOTE_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const runs = await traceTraining(
    last,
    (run) => readNote(account, run, limited()),
    (later) => {
      signal?.throwIfAborted();
      const id = resumedIdOf(later);
      // The chain may lack the order that a note names.
      return id && loadRun(account, id).catch(ifNotFound);
    },
  );
  return trainingOf(runs);
}

function ifNotFound(error: unknown): undefined {
  if (!isDekuperError(error, "NOT_FOUND")) throw error;
}

function changesBetween(earlier: TrainingRun | undefined, later: TrainingRun): ChangedSetting[] {
  if (!earlier?.note || !later.note) return [];
  const [before, after] = [settingsIn(earlier.note), settingsIn(later.note)];
  const changes = [...new Set([...before.keys(), ...after.keys()])]
    .map((setting) => ({ setting, from: before.get(setting), to: after.get(setting) }))
    .filter(({ from, to }) => from !== to);
  const [old, now] = [earlier, later].map(({ run }) => run.local?.launched?.inputs?.content);
  return old && now && old !== now ? [...changes, { setting: FILES_SETTING, from: old, to: now }] : changes;
}

/** The values of this setting are digests of the uploaded files. */
const FILES_SETTING = "files";

function settingsIn({ command, setup, image, workers, resources, network, env }: RunNote) {
  const { gpus, gpuModel, vCpus, memoryMiB, storageMiB } = resources;
  return new Map<string, string | undefined>([
    ["command", command],
    ...env.map(([name, value]) => [`$${name}`, value ?? "a secret"] as const),
    ["gpu", gpuModel === "" ? `${gpus}` : `${gpus}x ${gpuModel}`],
    ["workers", `${workers}`],
    ["cpu", `${vCpus}`],
    ["memory", formatBytes(memoryMiB * 2 ** 20)],
    ["storage", formatBytes(storageMiB * 2 ** 20)],
    ["image", image],
    ["setup", setup],
    ["network", network?.join(", ")],
  ]);
}

const MAX_SHOWN_VALUE_LENGTH = 60;

/** Describes a change in one line, such as `command: … 40 → … 80`. Of two texts, it shows only the words that differ. */
export function describeChange({ setting, from, to }: ChangedSetting): string {
  if (setting === FILES_SETTING) return "the project's files changed";
  const [before = [], after = []] = [from, to].map((text) => text?.split(/[\s\p{C}]+/u).filter(Boolean));
  const sharedAtStart = (one: readonly string[], other: readonly string[]): number => {
    const differing = one.findIndex((word, at) => word !== other[at]);
    return differing < 0 ? one.length : differing;
  };
  const isLong = setting === "command" || setting === "setup";
  // One shared word stays, because it is usually the flag whose value has changed.
  const start = isLong ? Math.max(0, sharedAtStart(before, after) - 1) : 0;
  const end = isLong
    ? sharedAtStart(before.slice(start + 1).toReversed(), after.slice(start + 1).toReversed())
    : 0;
  const shown = (words: readonly string[], value: string | undefined): string => {
    if (value === undefined) return "not set";
    const text = words.slice(start, words.length - end).join(" ") || '""';
    const isCut = text.length > MAX_SHOWN_VALUE_LENGTH;
    return `${start > 0 ? "… " : ""}${text.slice(0, MAX_SHOWN_VALUE_LENGTH).toWellFormed()}${isCut || end > 0 ? " …" : ""}`;
  };
  return `${setting.replace(/\p{C}/gu, "")}: ${shown(before, from)} → ${shown(after, to)}`;
}

/** Returns the name of the most informative metric: the loss, or else the first one. */
export function mainMetricName(metrics: Metrics): string | undefined {
  const names = [...metrics.keys()];
  return names.find((name) => /loss/i.test(name)) ?? names[0];
}

/**
 * Prepends earlier metrics to the ones that continue them. Where steps were repeated, the later values win. Each earlier
 * curve is thinned to about `mostPoints`.
 */
export function joinMetrics(
  earlier: Metrics,
  later: Metrics,
  mostPoints = Number.POSITIVE_INFINITY,
): Metrics {
  const curves = [...new Set([...later.keys(), ...earlier.keys()])].map((name) => {
    const [own, start] = [later.get(name) ?? [], startOf(later, name)];
    const before = (earlier.get(name) ?? []).filter(({ step }) => step < start);
    return [name, before.length === 0 ? own : [...thinned(before, mostPoints), ...own]] as const;
  });
  return new Map(curves.filter(([, points]) => points.length > 0));
}

/** Returns the step from which some metrics replace an earlier curve. */
const startOf = (later: Metrics, name: string): number =>
  (later.get(name) ?? later.get(mainMetricName(later) ?? ""))?.[0]?.step ?? Number.POSITIVE_INFINITY;

/** Like `joinMetrics`, for curves whose points can all be read. */
export const joinFoundCurves = (earlier: FoundCurves, later: FoundCurves): FoundCurves => ({
  curves: joinMetrics(earlier.curves, later.curves),
  pointsOf: (names) => async (onPoint) => {
    const starts = new Map(names.map((name) => [name, startOf(later.curves, name)]));
    await earlier.pointsOf(names)((name, step, value) => {
      if (step < (starts.get(name) as number)) onPoint(name, step, value);
    });
    await later.pointsOf(names)(onPoint);
  },
});
