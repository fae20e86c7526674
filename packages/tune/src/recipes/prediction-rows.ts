/**
 * Reads a new file for a tuned model, and writes the `data` folder of predict.py. Every row is written in its place and with
 * all of its cells, also one that gives the model no input. Memory use does not grow with the file's size.
 */
import { msg, onCommandLine } from "@dekuper/protocol";
import { concatBytes } from "viem";
import type { Candidate } from "../dataset/candidates.ts";
import {
  cellText,
  type Fields,
  imageIn,
  placeIn,
  type ReadOptions,
  type RecordFacts,
} from "../dataset/fields.ts";
import { chunksOf } from "../dataset/formats/lines.ts";
import { hashOf } from "../dataset/hash.ts";
import { keyOf, parseKeys } from "../dataset/hold-out.ts";
import { openInputs, type SeekableFile } from "../dataset/inputs.ts";
import { foldLabel } from "../dataset/labels.ts";
import {
  type BadRow,
  counted,
  dataError,
  describeBadRow,
  describePlace,
  quoted,
  quotedList,
} from "../dataset/problems.ts";
import { type DataFolder, isDataFile, openFile } from "../dataset/records.ts";
import type { Columns } from "../dataset/roles.ts";
import { labelOf, type ModelInput } from "../dataset/rows.ts";
import { addedColumnsOf, runnersUpOf } from "./prediction-columns.ts";
import { type TunedRun, withSystemMessage } from "./tuned-run.ts";

const LISTED_ROWS = 5;
/** Three digits after a mark may as well be thousands. */
const DECIMAL_NUMBER = /^[\s(+\p{Sc}-]*(?:\d{1,3}(?:[.,'’\s]\d{3})+|\d+)([.,])(?!\d{3}\b)\d+[\s)%\p{Sc}]*$/u;

export type PredictionSource = SeekableFile | DataFolder;

export interface PredictionOptions extends ReadOptions {
  /** Appends to a file of the task's folder. */
  readonly append: (path: string, content: string | Uint8Array) => void | Promise<void>;
  /** Accepts rows that cannot even be divided into columns. They get no prediction. */
  readonly skipBadRows?: boolean | undefined;
  /** How many labels get columns after the likeliest. */
  readonly runnersUp?: string | number | undefined;
  readonly onProgress?: ((rows: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface PredictionRows {
  readonly format: string;
  /** Set for a workbook: the sheet that is read, and all that have data. */
  readonly sheet: string | undefined;
  readonly sheets: readonly string[] | undefined;
  /** Set for a text file. */
  readonly encoding: string | undefined;
  /** The columns with the input, and the one with true labels if the file will be scored. */
  readonly used: Columns;
  readonly candidates: readonly Candidate[];
  /** All rows below the header, blank ones too. */
  readonly rows: number;
  /** The rows that are scored: they have a true label, and the model was not trained on them. */
  readonly labelled: number;
  /** The names of the new columns in the CSV file. */
  readonly added: readonly string[];
  /** The first input, as the model gets it. An image is its file's name. */
  readonly example: ModelInput;
  /** The characters of all rows, plus the bytes of their images. */
  readonly size: number;
  readonly digest: string;
  readonly warnings: readonly string[];
}

/** A row without `fields` could not be divided into columns. */
type Item = Pick<BadRow, "at" | "cells"> & {
  readonly fields?: Fields;
  readonly isFiller?: boolean | undefined;
  readonly label?: string | undefined;
} & ({ readonly input: ModelInput } | { readonly image: Uint8Array } | { readonly problem: string });

interface Items extends RecordFacts {
  readonly used: Columns;
  readonly candidates?: readonly Candidate[];
  readonly batches: AsyncIterable<readonly Item[]>;
}

/** An image in a folder that is named after one of `labels` has that label. */
async function* imagesIn({ files }: DataFolder, labels: readonly string[]): AsyncGenerator<Item[]> {
  for (const file of files.filter(isDataFile).sort((one, other) => (one.path < other.path ? -1 : 1))) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of chunksOf(await file.open())) chunks.push(chunk);
    const folders = file.path.split("/").slice(0, -1);
    const label = folders.findLast((name) => labels.includes(name));
    yield [{ at: file.path, fields: { file: file.path }, image: concatBytes(chunks), label }];
  }
}

async function openImages(source: PredictionSource, tuned: TunedRun, options: ReadOptions): Promise<Items> {
  const opened =
    "files" in source
      ? source
      : /\.(zip|parquet)$/i.test(source.name)
        ? await openFile(source, options)
        : { files: [{ path: source.name, open: () => source.content }] };
  if ("files" in opened) {
    const batches = imagesIn(opened, tuned.labels);
    return { format: "images", columns: ["file"], used: {}, warnings: [], batches };
  }
  const { batches } = opened;
  const used = { label: options.columns?.label ?? tuned.columns?.label ?? "label" };
  async function* withImages(): AsyncGenerator<Item[]> {
    for await (const batch of batches)
      yield batch.map((record) => {
        if ("problem" in record) return record;
        const image = Object.values(record.fields).map(imageIn).find(Boolean);
        if (image === undefined) return { ...record, problem: "it has no image" };
        const label = labelOf({ kind: tuned.kind, columns: used }, record.fields);
        return { ...record, image, ...(typeof label === "string" && { label }) };
      });
  }
  return { ...opened, used, batches: withImages() };
}

async function openItems(source: PredictionSource, tuned: TunedRun, options: ReadOptions): Promise<Items> {
  if (tuned.kind === "labelled-images") return openImages(source, tuned, options);
  if ("files" in source)
    throw dataError("format", "The model reads text, so it needs a file, not a folder.", "Choose one file.");
  return openInputs(source, { ...tuned, columns: tuned.columns ?? {} }, options);
}

/** Counts rows, and keeps the first few. */
class RowList {
  count = 0;
  readonly #first: string[] = [];

  add(row: BadRow): void {
    if (this.count++ < LISTED_ROWS) this.#first.push(describeBadRow(row));
  }

  describe(what: string): string {
    const more = this.count > LISTED_ROWS ? [`and ${this.count - LISTED_ROWS} more`] : [];
    return [`${counted(this.count, "row")} ${what}:`, ...this.#first, ...more].join("\n");
  }
}

/** Gives a file's true labels the model's spelling, and counts them. */
class TrueLabels {
  known = 0;
  readonly unknown = new RowList();
  readonly #labels: ReadonlyMap<string, string>;

  constructor(labels: readonly string[]) {
    this.#labels = new Map([
      ...labels.map((label) => [foldLabel(label), label] as const),
      ...labels.map((label) => [label, label] as const),
    ]);
  }

  add(at: BadRow["at"], label: string): string {
    const own = this.#labels.get(label) ?? this.#labels.get(foldLabel(label));
    // An older result does not list its labels.
    if (own !== undefined || this.#labels.size === 0) this.known++;
    else this.unknown.add({ at, problem: quoted(label) });
    return own ?? label;
  }
}

/** Spells each row as the user's file has it, and finds what the rows' table must look like. */
class Originals {
  /** The columns with images, which a text file cannot hold. */
  readonly binary = new Set<string>();
  #width = 0;
  readonly #decimalMarks = new Set<string | undefined>();

  add({ cells, fields = {} }: Item, named: number): object {
    if (cells !== undefined) {
      const width = Math.max(named, cells.findLastIndex(Boolean) + 1);
      this.#width = Math.max(this.#width, width);
      for (const cell of cells) this.#decimalMarks.add(DECIMAL_NUMBER.exec(cell)?.[1]);
      return { cells: cells.slice(0, width) };
    }
    const entries = Object.entries(fields).map(([name, value]) => {
      if (imageIn(value) === undefined) return [name, value] as const;
      this.binary.add(name);
      return [name, null] as const;
    });
    // Both are text, so that Python respells no number.
    const others = entries.filter(([, value]) => typeof value !== "string");
    return {
      record: JSON.stringify(Object.fromEntries(entries)),
      texts: Object.fromEntries(others.map(([name, value]) => [name, cellText(value)])),
    };
  }

  /** The new columns begin to the right of the longest row. */
  tableOf({ columns: named, table }: RecordFacts) {
    const columns = Array.from(
      { length: Math.max(named.length, this.#width) },
      (_, at) => named[at] ?? `(${at + 1})`,
    );
    const separator = table?.separator ?? ",";
    // Spreadsheets write semicolons where the comma is the decimal mark.
    const hasCommas = this.#decimalMarks.has(",") || (separator === ";" && !this.#decimalMarks.has("."));
    return {
      columns,
      above: table?.above ?? [],
      header: table ? (table.header?.slice(0, columns.length) ?? null) : columns,
      separator,
      decimalMark: separator !== "," && hasCommas ? "," : ".",
    };
  }
}

/** Throws `DATA_INVALID` or `USAGE`. */
export async function writePredictionRows(
  source: PredictionSource,
  tuned: TunedRun,
  options: PredictionOptions,
): Promise<PredictionRows> {
  const { append, onProgress, signal } = options;
  const runnersUp = runnersUpOf(tuned, options.runnersUp);
  const items = await openItems(source, tuned, options);
  const [unreadable, unusable] = [new RowList(), new RowList()];
  const [originals, labels] = [new Originals(), new TrueLabels(tuned.labels)];
  const trainedKeys = parseKeys(tuned.trainedKeys);
  let [rows, size, offset, digest, trained] = [0, 0, 0, 0, 0];
  let example: ModelInput | undefined;

  /** A model knows the labels of the inputs that it was trained on, so those would flatter its score. */
  const truthOf = (label: string | undefined, key: () => number): object => {
    if (!label || !trainedKeys.has(key())) return { label };
    trained++;
    return { label, isTrained: true };
  };

  const workOf = async (item: Item): Promise<object> => {
    if (item.isFiller) return { isFiller: true };
    const at = placeIn(items, item.at);
    if ("problem" in item) {
      (item.fields ? unusable : unreadable).add({ at, problem: item.problem });
      return {};
    }
    const label = item.label && labels.add(at, item.label);
    if ("input" in item) {
      const input = withSystemMessage(item.input, tuned.system);
      example ??= input;
      return { input, ...truthOf(label, () => keyOf(input)) };
    }
    const { image } = item;
    example ??= { text: typeof item.at === "string" ? item.at : `the image in ${describePlace(at)}` };
    await append("data/images.bin", image);
    offset += image.length;
    const hash = hashOf(image);
    return {
      input: { offset: offset - image.length, size: image.length, hash },
      ...truthOf(label, () => hash),
    };
  };
  const lineOf = (value: object): string => {
    const line = `${JSON.stringify(value)}\n`;
    digest = (digest * 3 + (hashOf(line) % 2 ** 48)) % 2 ** 48;
    size += line.length;
    return line;
  };

  for await (const batch of items.batches) {
    signal?.throwIfAborted();
    let text = "";
    for (const item of batch)
      text += lineOf({ ...originals.add(item, items.columns.length), ...(await workOf(item)) });
    await append("data/rows.jsonl", text);
    rows += batch.length;
    onProgress?.(rows);
  }

  if (unreadable.count > 0 && !options.skipBadRows)
    throw dataError(
      "bad-rows",
      unreadable.describe("cannot be read"),
      msg`Correct the file${onCommandLine(", or leave these rows without a prediction with --skip-bad-rows")}.`,
    );
  if (example === undefined)
    throw dataError(
      "too-few-rows",
      unusable.count === 0 ? "There are no rows." : unusable.describe("cannot be given to the model"),
      "Choose a file with inputs like those on which the model was trained.",
    );
  const table = originals.tableOf(items);
  // A column in which no value is one of the model's labels holds something else.
  const isScored = labels.known > 0;
  const added = addedColumnsOf(tuned, table.columns, { runnersUp, isScored });
  await append(
    "data/table.json",
    lineOf({ ...table, ...added, rows, file: "name" in source ? source.name : undefined }),
  );
  const { format, sheet, sheets, used, candidates = [] } = items;
  const { binary } = originals;
  return {
    ...{ format, sheet, sheets, candidates, encoding: items.text?.encoding },
    used: { ...used, label: isScored ? used.label : undefined },
    rows,
    labelled: isScored ? labels.known + labels.unknown.count - trained : 0,
    added: Object.values(added.csvColumns),
    example,
    size: size + offset,
    digest: digest.toString(16).padStart(12, "0"),
    warnings: [
      items.warnings,
      unreadable.count > 0 ? unreadable.describe("cannot be read, and will stay without a prediction") : [],
      unusable.count > 0 ? unusable.describe("will stay without a prediction") : [],
      labels.unknown.count === 0
        ? []
        : isScored
          ? labels.unknown.describe("will count as wrong, for a label that the model lacks")
          : `${quoted(used.label ?? "")} has none of the model's labels, so the file is not scored.`,
      isScored && trained > 0
        ? `The score leaves out ${counted(trained, "row")} that the model was trained on.`
        : [],
      binary.size > 0 ? `The result is text, so it leaves ${quotedList([...binary])} empty.` : [],
    ].flat(),
  };
}
