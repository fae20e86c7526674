/** Finds a run's training curves in its output and its log, without requiring changes to the training script. */

import { METRICS_FILE } from "../metrics.ts";
import type { Curves, MetricPoint, OnPoint } from "./curves.ts";
import type { FileContent, OpenFile } from "./file-content.ts";
import {
  readJsonLines,
  readJsonSummary,
  readTrainerState,
  restoringNanLosses,
  tidyCurves,
} from "./libraries.ts";
import { parseLogMetrics, parseLogResults } from "./log.ts";
import { curveNamed, isTrainingLoss } from "./metric-names.ts";
import { type PointSource, sketchCurves } from "./points.ts";
import {
  folderKindOf,
  inNaturalOrder,
  isTableFile,
  openTables,
  type Series,
  shownNamesOf,
} from "./series.ts";
import { readTensorBoard } from "./tensorboard.ts";

/** For jobs that write their metrics only once, as a single JSON object. */
export const SUMMARY_FILE = "metrics.json";
/** Each of Hugging Face Trainer's checkpoints has the whole history so far. */
const isTrainerState = (path: string): boolean => /(^|\/)trainer_state\.json$/.test(path);
const isEventFile = (path: string): boolean => /(^|\/)events\.out\.tfevents\.[^/]*$/.test(path);

/** Tells whether `findCurves` may read a file. */
export const mayHoldMetrics = (path: string): boolean =>
  [METRICS_FILE, SUMMARY_FILE].includes(path) ||
  isTrainerState(path) ||
  isEventFile(path) ||
  isTableFile(path);

export interface FoundCurves {
  /** Long curves are thinned, but keep their last, lowest and highest values. */
  readonly curves: Curves;
  /** Returns a source of all points of some of these curves. */
  pointsOf(names: readonly string[]): PointSource;
}

export interface SearchOptions {
  /** The metrics to look for besides the losses. */
  readonly wanted?: readonly string[] | undefined;
  /** Also collects all else that the log reports, even if it was printed only once. */
  readonly hasAllResults?: boolean | undefined;
}

/** Collects curves from one source after another. A name belongs to the first source that has it. */
class Collection {
  readonly curves = new Map<string, readonly MetricPoint[]>();
  readonly #origins: { readonly source: PointSource; readonly names: ReadonlyMap<string, string> }[] = [];
  readonly #wanted: readonly string[];

  constructor(wanted: readonly string[]) {
    this.#wanted = wanted;
  }

  get missing(): string[] {
    return this.#wanted.filter((name) => curveNamed(this.curves.keys(), name) === undefined);
  }

  /** A wanted name may be the end of a metric's, or begin with the metric's file. */
  readonly isWanted = (name: string): boolean =>
    this.#wanted.some((wanted) => curveNamed([name], wanted) ?? curveNamed([wanted], name));

  /** Returns the names that it has added. `select` filters and orders the curves. */
  async add(series: readonly Series[], select: (curves: Curves) => Curves = tidyCurves): Promise<string[]> {
    const sketched = [];
    for (const one of series) {
      const source: PointSource = async (onPoint) => {
        for (const file of one.files) await file(onPoint);
      };
      const curves = await sketchCurves(source, { share: 1 / series.length, isWanted: this.isWanted });
      sketched.push({ ...one, source, curves, metrics: [...curves.keys()] });
    }
    const shown = shownNamesOf(sketched);
    const all = sketched.flatMap(({ curves }, at) =>
      [...curves].map(([key, points]) => [shown[at]?.get(key) ?? key, points] as const),
    );
    const added = new Map([...select(new Map(all))].filter(([name]) => !this.curves.has(name)));
    for (const [name, points] of added) this.curves.set(name, points);
    for (const [at, { source }] of sketched.entries())
      this.#origins.push({
        source,
        names: new Map([...(shown[at] ?? [])].filter(([, name]) => added.has(name))),
      });
    return [...added.keys()];
  }

  pointsOf(wanted: readonly string[]): PointSource {
    return async (onPoint) => {
      for (const { source, names: all } of this.#origins) {
        const names = new Map([...all].filter(([, name]) => wanted.includes(name)));
        if (names.size === 0) continue;
        await source((key, step, value) => {
          const name = names.get(key);
          if (name !== undefined) onPoint(name, step, value);
        });
      }
    };
  }
}

/**
 * Searches the job's own metrics files, then those of Trainer and TensorBoard, its tables, and its log. It skips the
 * libraries' files and the log once it has a loss and every wanted metric. A table that may be a data set is used only if a
 * wanted metric is still missing, or if there is no other curve. `read` returns no bytes for a missing file.
 */
export async function searchCurves(
  paths: readonly string[],
  read: (path: string) => FileContent | Promise<FileContent>,
  readLog: () => Promise<string>,
  { wanted = [], hasAllResults = false }: SearchOptions = {},
): Promise<FoundCurves> {
  const found = new Collection(wanted);
  const { curves } = found;
  const open =
    (path: string): OpenFile =>
    () =>
      read(path);
  const seriesOf = (
    files: readonly string[],
    readFile: (file: OpenFile, onPoint: OnPoint) => Promise<void>,
    path = "",
  ) => ({
    path,
    files: files.toSorted(inNaturalOrder).map(
      (file): PointSource =>
        (onPoint) =>
          readFile(open(file), onPoint),
    ),
  });
  const restored = (readFile: typeof readTrainerState) => (file: OpenFile, onPoint: OnPoint) =>
    readFile(file, restoringNanLosses(onPoint));
  const hasLoss = () => [...curves.keys()].some((name) => /loss/i.test(name));

  await found.add([seriesOf([METRICS_FILE], readJsonLines)], (own) => own);
  await found.add([seriesOf([SUMMARY_FILE], readJsonSummary)], (own) => own);
  if (!hasLoss() || found.missing.length > 0)
    await found.add([seriesOf(paths.filter(isTrainerState), restored(readTrainerState))]);
  if (!hasLoss() || found.missing.length > 0) {
    const folders = Map.groupBy(paths.filter(isEventFile).sort(inNaturalOrder), folderKindOf);
    await found.add(
      [...folders].map(([folder, files]) => seriesOf(files, restored(readTensorBoard), folder)),
    );
  }

  // A table of scores must not keep the training's loss in the log from being read, or from coming first.
  const hadLoss = hasLoss();
  const tables = Map.groupBy(await openTables(paths, open), ({ kind }) => kind);
  const fromTables = await found.add(tables.get("metrics") ?? []);
  const isTableFirst = fromTables.some(isTrainingLoss);
  if (!(hadLoss || isTableFirst) || found.missing.length > 0 || hasAllResults) {
    const log = await readLog();
    const addFromLog = (parse: (onPoint: OnPoint) => void) =>
      found.add([{ path: "", files: [async (onPoint) => parse(onPoint)] }]);
    const addWanted = async (kind: "unsure" | "data") => {
      const likely = tables.get(kind)?.filter(({ names }) => names.some(found.isWanted)) ?? [];
      if (found.missing.length > 0)
        await found.add(likely, (all) => new Map([...all].filter(([name]) => found.isWanted(name))));
    };
    await addWanted("unsure");
    const { missing } = found;
    await addFromLog((onPoint) => parseLogMetrics(log, onPoint, missing));
    await addWanted("data");
    // If a wanted metric is missing, all others show the user what there is.
    const wantsAll = hasAllResults || found.missing.length > 0;
    if (wantsAll) await addFromLog((onPoint) => parseLogMetrics(log, onPoint));
    const isEmpty = curves.size === 0;
    if (wantsAll || isEmpty) await addFromLog((onPoint) => parseLogResults(log, onPoint, wantsAll));
    if (isEmpty || found.missing.length > 0) await found.add(tables.get("unsure") ?? []);
  }
  const last = new Set(isTableFirst || hadLoss ? [] : fromTables);
  const isLast = ([name]: readonly [string, unknown]) => Number(last.has(name));
  const [main] = [...curves.keys()].filter((name) => !last.has(name));
  return {
    curves: /loss/i.test(main ?? "")
      ? new Map([...curves].sort((one, other) => isLast(one) - isLast(other)))
      : curves,
    pointsOf: (names) => found.pointsOf(names),
  };
}

/** Returns the curves that `searchCurves` finds. */
export const findCurves = async (...search: Parameters<typeof searchCurves>): Promise<Curves> =>
  (await searchCurves(...search)).curves;
