/**
 * Checks a data set before anything is uploaded or paid. The same pass writes the rows in the one form that recipes read, so
 * a pod never parses the user's file, and trains on exactly what was checked. Memory use does not grow with a file's size.
 */
import type { DekuperError } from "@dekuper/protocol";
import { msg, onCommandLine } from "@dekuper/protocol/internal";
import { hashOf } from "./hash.ts";
import { copyOf, HoldOut, keyOf } from "./hold-out.ts";
import type { DataFolder } from "./images.ts";
import { type BadRow, counted, dataError, describeBadRow, excerpt, quoted } from "./problems.ts";
import type { Layout, RoleChoices } from "./roles.ts";
import type { Row, RowReader } from "./rows.ts";
import { type DataFile, readTextFile } from "./text-file.ts";

const MIN_ROWS = 10;
const MAX_LABELS = 5_000;
const FEW_ROWS_OF_A_LABEL = 5;
const LISTED_LABELS = 12;
const PREVIEW_ROWS = 5;
const LISTED_BAD_ROWS = 20;

export type DataSource = DataFile | DataFolder;

export interface DataOptions extends RoleChoices {
  /** Default: UTF-8 or UTF-16. */
  readonly encoding?: string | undefined;
  /** Appends to a file of the task's folder, such as `data/train.jsonl`. Without it, the data is only checked. */
  readonly append?: ((path: string, content: string | Uint8Array) => void | Promise<void>) | undefined;
  readonly onProgress?: ((rows: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface CheckedData extends Layout {
  readonly format: string;
  readonly rows: { readonly training: number; readonly heldOut: number; readonly bad: number };
  /** The commonest comes first. */
  readonly labels: readonly { readonly label: string; readonly rows: number }[];
  readonly preview: readonly Row[];
  /** Only the first ones. */
  readonly badRows: readonly BadRow[];
  readonly warnings: readonly string[];
  /** The characters of all rows, plus the bytes of their images. */
  readonly size: number;
  /** Changes whenever the rows do. */
  readonly digest: string;
}

/** Throws `DATA_INVALID` if the data cannot be read as rows at all. For other faults, ask `objectionTo`. */
export async function checkData(source: DataSource, options: DataOptions = {}): Promise<CheckedData> {
  const { append, onProgress, signal } = options;
  const holdOut = new HoldOut();
  const preview: Row[] = [];
  const badRows: BadRow[] = [];
  const firstPlaces = new Map<string, BadRow["at"][]>();
  let [good, bad, size, offset, digest] = [0, 0, 0, 0, 0];

  const reject = (row: BadRow): void => {
    if (bad++ < LISTED_BAD_ROWS) badRows.push(row);
  };
  const accept = (row: Row, key: number, at: BadRow["at"]): void => {
    if ("label" in row) {
      const places = firstPlaces.get(row.label) ?? [];
      if (places.length < FEW_ROWS_OF_A_LABEL) firstPlaces.set(copyOf(row.label), [...places, at]);
    }
    if (good++ < PREVIEW_ROWS) preview.push(row);
    holdOut.add(key, `${JSON.stringify(row)}\n`, "label" in row ? row.label : "");
    if (holdOut.counts.size > MAX_LABELS)
      throw tooManyLabelsError(`more than ${counted(MAX_LABELS, "label")}`);
  };
  const write = async (name: string, rows: readonly string[]): Promise<void> => {
    signal?.throwIfAborted();
    // Row by row, so that the digest does not depend on where the file's chunks end.
    for (const json of rows) digest = (digest * 3 + (hashOf(json) % 2 ** 48)) % 2 ** 48;
    const text = rows.join("");
    size += text.length;
    await append?.(`data/${name}.jsonl`, text);
    onProgress?.(good + bad);
  };

  let facts: Omit<RowReader, "read">;
  if ("files" in source) {
    const warnings = await (await import("./images.ts")).readImages(source, async (read) => {
      if ("problem" in read) return reject(read);
      const { content, ...image } = read;
      const hash = hashOf(content);
      accept({ ...image, offset, size: content.length, hash }, hash, image.image);
      offset += content.length;
      await append?.("data/images.bin", content);
      await write("train", holdOut.takeTraining());
    });
    facts = {
      kind: "labelled-images",
      format: "a folder for each label",
      columns: {},
      unusedColumns: [],
      warnings,
    };
  } else
    facts = await readTextFile(source, options, (batch) => {
      for (const read of batch)
        if ("problem" in read) reject(read);
        else accept(read.row, keyOf(read.row), read.at);
      return write("train", holdOut.takeTraining());
    });

  const groups = holdOut.finish(good);
  // The first test rows become the samples, so copies go to the end.
  const test = [...groups.flatMap((rows) => rows.slice(0, 1)), ...groups.flatMap((rows) => rows.slice(1))];
  await write("train", holdOut.takeTraining());
  await write("test", test);
  const labels = [...holdOut.counts]
    .flatMap(([label, rows]) => (label === "" ? [] : { label, rows }))
    .sort((one, other) => other.rows - one.rows || (one.label < other.label ? -1 : 1));
  const manifest = {
    version: 1,
    kind: facts.kind,
    labels: labels.map(({ label }) => label),
    skipped: bad,
    distinctHeldOut: groups.length,
  };
  await append?.("data/dataset.json", `${JSON.stringify(manifest, null, 2)}\n`);
  return {
    ...facts,
    rows: { training: good - test.length, heldOut: test.length, bad },
    labels,
    preview,
    badRows,
    warnings: [...facts.warnings, ...labelWarnings(labels, firstPlaces)],
    size: size + offset,
    digest: digest.toString(16).padStart(12, "0"),
  };
}

const tooManyLabelsError = (labels: string): DekuperError =>
  dataError(
    "labels",
    `The data has ${labels}, too many for a classifier.`,
    msg`${onCommandLine("Choose another column with --label. For free answers, use --prompt and --answer.")}`,
  );

/** Names all lines of a rare label, and the first line of any other. */
function describePlaces(places: readonly BadRow["at"][]): string {
  const [first] = places;
  if (typeof first === "string") return `as in ${excerpt(first, 120)}`;
  if (places.length >= FEW_ROWS_OF_A_LABEL) return `first in line ${first}`;
  return `${places.length === 1 ? "line" : "lines"} ${places.join(", ")}`;
}

function labelWarnings(
  labels: CheckedData["labels"],
  firstPlaces: ReadonlyMap<string, readonly BadRow["at"][]>,
): string[] {
  const listed = (names: readonly string[]): string =>
    names
      .slice(0, LISTED_LABELS)
      .map((name) => `${quoted(name)} (${describePlaces(firstPlaces.get(name) ?? [])})`)
      .join(", ") + (names.length > LISTED_LABELS ? ` and ${names.length - LISTED_LABELS} more` : "");
  const spellings = Map.groupBy(
    labels.map(({ label }) => label),
    (label) =>
      label
        .normalize("NFKC")
        .toLowerCase()
        .replace(/[\s\p{Cf}]|(?<=\d)\.0+$/gu, ""),
  );
  const alike = [...spellings.values()].filter((names) => names.length > 1).flat();
  const rare = labels.flatMap(({ label, rows }) => (rows < FEW_ROWS_OF_A_LABEL ? label : []));
  return [
    alike.length > 0 ? `These labels look alike, but count as different ones: ${listed(alike)}.` : [],
    rare.length > 0
      ? `Labels with fewer than ${FEW_ROWS_OF_A_LABEL} rows can hardly be learned: ${listed(rare)}. Correct any that are mistakes.`
      : [],
  ].flat();
}

export function describeBadRows({ rows, badRows }: CheckedData): string {
  const more = rows.bad - badRows.length;
  return [...badRows.map(describeBadRow), ...(more > 0 ? [`and ${counted(more, "more row")}`] : [])].join(
    "\n",
  );
}

/** Returns why the data must not be trained on, if there is a reason. */
export function objectionTo(data: CheckedData, skipsBadRows = false): DekuperError | undefined {
  const { rows, labels } = data;
  const good = rows.training + rows.heldOut;
  if (rows.bad > 0 && (!skipsBadRows || good === 0))
    return dataError(
      "bad-rows",
      `${counted(rows.bad, "row")} cannot be used:\n${describeBadRows(data)}`,
      good < MIN_ROWS
        ? "Correct the data."
        : msg`Correct the data${onCommandLine(", or train on the other rows with --skip-bad-rows")}.`,
    );
  const advice = "Add more examples. A few hundred are a good start.";
  if (good < MIN_ROWS)
    return dataError(
      "too-few-rows",
      `The data has ${counted(good, "usable row")}, but training and testing need ${MIN_ROWS}.`,
      advice,
    );
  if (labels[0]?.rows === good)
    return dataError(
      "labels",
      `All rows have the label ${quoted(labels[0].label)}.`,
      "A classifier needs two labels or more. Check the label's column or folders.",
    );
  if (labels.length > good / 2)
    return tooManyLabelsError(`${labels.length} labels in ${counted(good, "row")}`);
  if (rows.heldOut === 0)
    return dataError(
      "too-few-rows",
      "The rows repeat each other so much that none can be held out for the test.",
      advice,
    );
  return undefined;
}
