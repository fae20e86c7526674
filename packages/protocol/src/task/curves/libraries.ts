import {
  type Curves,
  groupIntoCurves,
  type MetricSample,
  parsePythonJson,
  parsePythonNumber,
  samplesFromRow,
} from "./curves.ts";
import { parseLogMetrics } from "./log.ts";
import { parseTensorBoardMetrics } from "./tensorboard.ts";

const decodeUtf8 = (file: Uint8Array) => new TextDecoder().decode(file);

/**
 * The metric files that training libraries write, most informative first. Each Hugging Face Trainer checkpoint holds the
 * full history so far.
 */
const METRIC_FILE_READERS: readonly {
  readonly name: RegExp;
  readonly read: (file: Uint8Array) => Iterable<MetricSample>;
}[] = [
  {
    name: /(^|\/)trainer_state\.json$/,
    read: (file) =>
      [Object(parsePythonJson(decodeUtf8(file))).log_history ?? []].flat().flatMap(samplesFromRow),
  },
  { name: /(^|\/)metrics\.csv$/, read: (file) => parseCsvMetrics(decodeUtf8(file)) },
  { name: /(^|\/)events\.out\.tfevents\.[^/]*$/, read: parseTensorBoardMetrics },
];

/** Tells whether a path is one of the metric files that `findCurves` understands. */
export const isCurveFile = (path: string): boolean => METRIC_FILE_READERS.some(({ name }) => name.test(path));

/**
 * Finds the curve that a user means: by exact name, then ignoring case, then by a unique suffix, so that `acc` finds
 * `val/acc`.
 */
export function curveNamed(names: Iterable<string>, wanted: string): string | undefined {
  const all = [...names];
  if (all.includes(wanted)) return wanted;
  const plain = (name: string): string => name.toLowerCase().replaceAll("/", "_");
  const longer = all.filter((name) => plain(name).endsWith(`_${plain(wanted)}`));
  return all.find((name) => plain(name) === plain(wanted)) ?? (longer.length === 1 ? longer[0] : undefined);
}

/**
 * Collects a run's training curves from `own`, then from library metric files in its output, then from its log. It stops
 * once it has a loss and every metric in `wanted`. `read` is called with one of `paths`, and may return no bytes if the
 * file is too large.
 */
export async function findCurves(
  paths: readonly string[],
  read: (path: string) => Promise<Uint8Array>,
  readLog: () => Promise<string>,
  { own, wanted = [] }: { readonly own?: Curves; readonly wanted?: readonly string[] } = {},
): Promise<Curves> {
  const curves = new Map(own);
  const add = (figures: readonly MetricSample[]): void => {
    for (const [name, points] of tidyCurves(figures)) if (!curves.has(name)) curves.set(name, points);
  };
  const missing = () => wanted.filter((name) => curveNamed(curves.keys(), name) === undefined);
  const isComplete = () => [...curves.keys()].some((name) => /loss/i.test(name)) && missing().length === 0;
  const inOrder = paths.filter(isCurveFile).sort(new Intl.Collator("en", { numeric: true }).compare);
  for (const source of METRIC_FILE_READERS) {
    if (isComplete()) break;
    const figures: MetricSample[][] = [];
    for (const path of inOrder) if (source.name.test(path)) figures.push([...source.read(await read(path))]);
    add(figures.flat());
  }
  if (isComplete()) return curves;
  const log = await readLog();
  add(parseLogMetrics(log, missing()));
  // A requested metric is missing, so collect all metrics to show the user what is available.
  if (missing().length > 0) add(parseLogMetrics(log));
  return curves;
}

/** Parses Lightning's metrics.csv, in which a cell is empty if that row did not log the metric. */
function parseCsvMetrics(text: string): MetricSample[] {
  const [names = [], ...rows] = text.split(/\r?\n/).map((line) => line.split(","));
  return rows.flatMap((cells) =>
    samplesFromRow(Object.fromEntries(names.map((name, at) => [name, parsePythonNumber(cells[at])]))),
  );
}

/**
 * Hugging Face Trainer filters NaN losses out of its mean and logs 0. This restores the NaN wherever the gradient norm is
 * not finite.
 */
function restoreNanLosses(figures: readonly MetricSample[]): readonly MetricSample[] {
  const broken = new Set(
    figures.flatMap(([name, step, value]) =>
      name.endsWith("grad_norm") && value !== undefined && !Number.isFinite(value) ? [step] : [],
    ),
  );
  return figures.map(([name, step, value]) => [
    name,
    step,
    value === 0 && broken.has(step) && /^(train\/)?loss$/.test(name) ? Number.NaN : value,
  ]);
}

/** Groups metric samples into curves for display, with the losses first. */
export function tidyCurves(figures: readonly MetricSample[]): Curves {
  const rankOf = (name: string) => (/^(train\W?_?)?loss$/i.test(name) ? 0 : /loss/i.test(name) ? 1 : 2);
  const curves = [...groupIntoCurves(restoreNanLosses(figures))].filter(
    ([name]) => !/(^|\/)(epoch|hp_metric|global_step)$/.test(name),
  );
  // Sort single points last, such as the overall mean that Hugging Face Trainer logs at the end.
  const isPoint = (points: readonly unknown[]) => Number(points.length === 1);
  return new Map(
    curves.sort(
      ([one, these], [other, those]) => isPoint(these) - isPoint(those) || rankOf(one) - rankOf(other),
    ),
  );
}
