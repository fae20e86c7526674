/**
 * Reads curves from a CSV or TSV file that has a column of steps or epochs.
 *
 * Data sets and predictions have such columns too. What sets a training log apart is that its steps advance from row to row,
 * which the first rows show, so a large data set is never read in full just to be rejected.
 */

import { type OnPoint, parsePythonNumber } from "./curves.ts";
import { linesOf, MAX_RECORD_LENGTH, type OpenFile } from "./file-content.ts";
import { isResultName } from "./metric-names.ts";
import type { PointSource } from "./points.ts";

export interface Table {
  /**
   * `metrics` has advancing steps and a column such as `loss` or `reward`. `unsure` lacks that column, or has only an index
   * for steps. In `data`, steps repeat or jump about, so its points are numbered by row.
   */
  readonly kind: "metrics" | "unsure" | "data";
  /** The columns, and the metrics of the first rows. */
  readonly names: readonly string[];
  readonly firstStep: number;
  /** True if each name begins with its row's label, as in `val/loss` or `fold1/loss`. */
  readonly hasLabels: boolean;
  readonly read: PointSource;
}

const EPOCH_PATTERN = /^(current_)?epochs?(_?(id|idx|index|no|num|number))?$/;
/** Pandas writes its index without a name, and gives it this one when it reads the file again. */
const INDEX_PATTERN = /^(unnamed_0)?$/;
/** The names of step columns, best first. */
const STEP_PATTERNS = [
  /^(global|train|training|total)_?(time)?steps?$|^timesteps_total$/,
  /^((num|n|env|time)_?)?steps?(_?(id|idx|index|no|num|number))?$/,
  /^((training|num|n)_)?(it|itr|iters?|iterations?)(_num)?$/,
  EPOCH_PATTERN,
  /^(episodes?|updates?|round|generation)$/,
  /^batch(_?(id|idx|index|no|num|number))?$/,
];
/** Columns that say which of several curves a row belongs to. */
const LABEL_PATTERN =
  /^(split|phase|mode|stage|set|subset|dataset|run|run_id|model|trial|seed|fold|rank|worker)$/;
/** Beside a `value` column, these name the row's metric. */
const METRIC_COLUMN_PATTERN = /^(metric|metric_name|name|tag|key)$/;
const SEPARATORS = [",", ";", "\t"];
/** Titles and comments may precede the header. */
const MAX_LINES_ABOVE_HEADER = 20;
const FIRST_LINES = 1_000;
/** A restart repeats some steps, but a data set repeats most, or half if it is shuffled. */
const MAX_STALLED_FRACTION = 1 / 3;
/** An `epoch` this large is a Unix time. */
const MAX_EPOCH = 1e9;

/** Returns `total_timesteps` for `time/total_timesteps`, and `global_step` for `Global Step`. */
const plainNameOf = (name: string): string =>
  (name.toLowerCase().split("/").at(-1) ?? "").replace(/[^\p{L}\d]+/gu, "_").replace(/^_|_$/g, "");

function cellsOf(line: string, separator: string): string[] {
  if (!line.includes('"')) return line.split(separator);
  const cell = new RegExp(`(?: *"((?:[^"]|"")*)" *|([^${separator}]*))${separator}`, "gy");
  return [...`${line}${separator}`.matchAll(cell)].map(
    ([, quoted, bare = ""]) => quoted?.replaceAll('""', '"') ?? bare,
  );
}

/** Reads `0.5`, `nan`, `85%`, `tensor(0.5, device='cuda:0')`, and `0,5` unless commas separate the cells. */
function numberIn(cell: string | undefined, separator: string): number | undefined {
  const number = parsePythonNumber(cell);
  if (number !== undefined || !cell) return number;
  const [, wrapped, percent] = /^\s*(?:(?:tensor|np\.float\d+)\(([^,()]+)[,)]|([^%]+)%\s*$)/.exec(cell) ?? [];
  const text = wrapped ?? percent ?? cell;
  return parsePythonNumber(separator === "," ? text : text.replace(",", "."));
}

interface Header {
  readonly separator: string;
  readonly names: readonly string[];
  readonly plain: readonly string[];
  /** The plain names of the columns that may hold the steps, best first. */
  readonly counters: readonly string[];
}

function headerIn(line: string): Header | undefined {
  const [header] = SEPARATORS.map((separator) => {
    const names = cellsOf(line.replace(/^# ?/, ""), separator).map((name) => name.trim());
    const plain = names.map(plainNameOf);
    const counters = STEP_PATTERNS.flatMap((pattern) => plain.filter((name) => pattern.test(name)));
    const isIndexed = INDEX_PATTERN.test(plain[0] as string) && names.some(isResultName);
    return {
      separator,
      names,
      plain,
      counters: counters.length === 0 && isIndexed ? plain.slice(0, 1) : counters,
    };
  })
    .filter(({ names, counters }) => names.length > 1 && counters.length > 0)
    .sort((one, other) => other.names.length - one.names.length);
  return header?.names.every((name) => parsePythonNumber(name) === undefined) ? header : undefined;
}

/** Returns a function that turns a step counter which starts again in each epoch into a running one. */
function runningSteps(): (counter: number, epoch: number | undefined) => number {
  const offsets = new Map<number, number>();
  let [first, last, lastEpoch, offset] = [Number.NaN, Number.NaN, Number.NaN, 0];
  return (counter, epoch = lastEpoch) => {
    if (Number.isNaN(first)) first = counter;
    if (epoch > lastEpoch && counter < last && counter <= first)
      offsets.set(epoch, offsets.get(epoch) ?? offset + last + Number(counter === 0));
    offset = offsets.get(epoch) ?? (epoch < lastEpoch ? 0 : offset);
    [last, lastEpoch] = [counter, epoch];
    return offset + counter;
  };
}

const labelColumnsOf = ({ plain }: Header): number[] =>
  [...plain.keys()].filter((at) => LABEL_PATTERN.test(plain[at] as string));

/** Returns a function that reports a row's points, and returns false if it has no step. Without a `counter`, rows are numbered. */
function rowReader(header: Header, counter: string | undefined, onPoint: OnPoint) {
  const { separator, names, plain } = header;
  const stepAt = counter === undefined ? -1 : plain.indexOf(counter);
  const epochAt = plain.findIndex((name, at) => at !== stepAt && EPOCH_PATTERN.test(name));
  const labels = counter === undefined ? [] : labelColumnsOf(header);
  const valueAt = plain.indexOf("value");
  const metricAt = valueAt < 0 ? -1 : plain.findIndex((name) => METRIC_COLUMN_PATTERN.test(name));
  const metrics = (metricAt < 0 ? [...names.keys()] : [valueAt]).filter(
    (at) => ![stepAt, ...labels].includes(at) && !INDEX_PATTERN.test(plain[at] as string),
  );
  let [rows, label, running] = [0, "", runningSteps()];
  const runningByLabel = new Map<string, typeof running>();
  return (cells: readonly string[]): boolean => {
    const count = counter === undefined ? ++rows : numberIn(cells[stepAt], separator);
    if (count === undefined || !Number.isFinite(count)) return false;
    if (count >= MAX_EPOCH && EPOCH_PATTERN.test(counter ?? "")) return true;
    if (labels.length > 0) {
      const words = labels.map((at) => (cells[at] ?? "").trim().replace(/^\d/, `${plain[at]}$&`));
      label = `${words.join("_").replaceAll("/", "_")}/`;
      running = runningByLabel.get(label) ?? runningSteps();
      if (runningByLabel.size < FIRST_LINES) runningByLabel.set(label, running);
    }
    const step = epochAt < 0 ? count : running(count, numberIn(cells[epochAt], separator));
    for (const at of metrics) {
      const value = numberIn(cells[at], separator);
      if (value !== undefined)
        onPoint(label + (metricAt < 0 ? names[at] : cells[metricAt]?.trim()), step, value);
    }
    return true;
  };
}

/** Returns a function that takes each line of a file. A restarted script may append another header, with other columns. */
function lineReader(counter: string | undefined, onPoint: OnPoint): (line: string, isLast?: boolean) => void {
  let header: Header | undefined;
  let readRow: ReturnType<typeof rowReader> | undefined;
  let unclosed = "";
  return (next, isLast) => {
    const line = unclosed + next;
    unclosed = "";
    if (header !== undefined) {
      const { separator, names } = header;
      const cells = cellsOf(line, separator);
      // A quoted text may have line breaks.
      const isOpen =
        line.includes('"') && /(^|[,;\t])"(?:[^"]|"")*$/.test(line) && line.split('"').length % 2 === 0;
      if (isOpen && line.length < MAX_RECORD_LENGTH / 16) {
        unclosed = `${line} `;
        return;
      }
      if (isLast && cells.length < names.length) return;
      // More cells are a half-written row, followed by a restart's first one.
      const isTorn = cells.length > names.length && cells.slice(names.length).some((cell) => cell.trim());
      if (!isTorn && readRow?.(cells)) return;
      if (cells.some((cell) => parsePythonNumber(cell) !== undefined)) return;
    }
    const found = headerIn(line);
    if (found === undefined || found.names.join() === header?.names.join()) return;
    if (counter !== undefined && !found.plain.includes(counter)) return;
    [header, readRow] = [found, rowReader(found, counter, onPoint)];
  };
}

/** Judges a file by its first rows. Returns undefined if it has no column of steps. `isNamedMetrics` rules out a data set. */
export async function openTable(open: OpenFile, isNamedMetrics = false): Promise<Table | undefined> {
  const first: string[] = [];
  let [header, length] = [undefined as Header | undefined, 0];
  for await (const { lines } of linesOf(open)) {
    first.push(...lines.slice(0, FIRST_LINES));
    length += lines.join().length;
    header ??= first.slice(0, MAX_LINES_ABOVE_HEADER).map(headerIn).find(Boolean);
    if (first.length >= (header ? FIRST_LINES : MAX_LINES_ABOVE_HEADER) || length > MAX_RECORD_LENGTH) break;
  }
  if (header === undefined) return undefined;
  const tryCounter = (counter: string | undefined) => {
    const lastSteps = new Map<string, number>();
    let [points, stalled, firstStep] = [0, 0, 0];
    const readLine = lineReader(counter, (name, step) => {
      if (points++ === 0) firstStep = step;
      if (step <= (lastSteps.get(name) ?? Number.NaN)) stalled++;
      lastSteps.set(name, step);
    });
    for (const line of first) readLine(line);
    const isAdvancing = points > 0 && stalled <= MAX_STALLED_FRACTION * points;
    return { counter, names: [...lastSteps.keys()], firstStep, isAdvancing };
  };
  const { counter, names, firstStep } =
    header.counters.map(tryCounter).find(({ isAdvancing }) => isAdvancing) ??
    tryCounter(isNamedMetrics ? header.counters[0] : undefined);
  const isSure =
    isNamedMetrics || (!INDEX_PATTERN.test(counter ?? "") && [...header.names, ...names].some(isResultName));
  return {
    kind: counter === undefined ? "data" : isSure ? "metrics" : "unsure",
    names: [...new Set([...header.names, ...names])],
    firstStep,
    hasLabels: counter !== undefined && labelColumnsOf(header).length > 0,
    read: async (onPoint) => {
      const readLine = lineReader(counter, onPoint);
      for await (const { lines, isLast } of linesOf(open)) for (const line of lines) readLine(line, isLast);
    },
  };
}
