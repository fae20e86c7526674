/**
 * Reads a new file for a tuned model, and writes the `data` folder of predict.py. Every record comes back with all of its
 * columns, also one that gives the model no input. Memory use does not grow with the file's size.
 */
import { msg, onCommandLine } from "@dekuper/protocol";
import { concatBytes } from "viem";
import { cellText, type Fields, imageIn, type ReadOptions } from "../dataset/fields.ts";
import { chunksOf, type Seekable } from "../dataset/formats/lines.ts";
import { peek } from "../dataset/formats/peek.ts";
import { hashOf } from "../dataset/hash.ts";
import { openInputs } from "../dataset/inputs.ts";
import { type BadRow, counted, dataError, describeBadRow, quotedList } from "../dataset/problems.ts";
import { type DataFile, type DataFolder, isDataFile, openFile, openRecords } from "../dataset/records.ts";
import { type Columns, findLayout, foldName } from "../dataset/roles.ts";
import type { ModelInput } from "../dataset/rows.ts";
import { isClassifier, type TunedRun, withSystemMessage } from "./tuned-run.ts";

const LISTED_ROWS = 5;

export interface PredictionOptions extends ReadOptions {
  /** Appends to a file of the task's folder. */
  readonly append: (path: string, content: string | Uint8Array) => void | Promise<void>;
  /** Leaves out the rows that cannot even be divided into columns. */
  readonly skipBadRows?: boolean | undefined;
  readonly onProgress?: ((rows: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface PredictionRows {
  readonly format: string;
  readonly rows: number;
  /** The names of the new columns. */
  readonly added: readonly string[];
  /** The first input, as the model gets it. An image is its file's name. */
  readonly example: ModelInput;
  /** The characters of all rows, plus the bytes of their images. */
  readonly size: number;
  readonly digest: string;
  readonly warnings: readonly string[];
}

type Item = { readonly at: BadRow["at"]; readonly fields: Fields } & (
  | { readonly input: ModelInput }
  | { readonly image: Uint8Array }
  | { readonly problem: string }
);

interface Items {
  readonly format: string;
  readonly columns: readonly string[];
  readonly warnings: readonly string[];
  readonly batches: AsyncIterable<readonly (Item | BadRow)[]>;
}

/** Finds the input by the usual names, for a result that does not say which columns it was trained on. */
async function guessColumns(file: DataFile, { kind }: TunedRun, options: ReadOptions): Promise<Columns> {
  const records = await openRecords(file, options);
  await peek(records.batches, () => records.columns.length > 0);
  return findLayout([...records.columns, "answer", "label"], { kinds: [kind] })?.columns ?? {};
}

async function* imagesIn({ files }: DataFolder): AsyncGenerator<Item[]> {
  for (const file of files.filter(isDataFile).sort((one, other) => (one.path < other.path ? -1 : 1))) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of chunksOf(await file.open())) chunks.push(chunk);
    yield [{ at: file.path, fields: { file: file.path }, image: concatBytes(chunks) }];
  }
}

async function openImages(source: DataFile | DataFolder, options: ReadOptions): Promise<Items> {
  const opened =
    "files" in source
      ? source
      : /\.(zip|parquet)$/i.test(source.name)
        ? await openFile(source, options)
        : { files: [{ path: source.name, open: () => source.content }] };
  if ("files" in opened)
    return { format: "images", columns: ["file"], warnings: [], batches: imagesIn(opened) };
  const { batches } = opened;
  async function* withImages(): AsyncGenerator<(Item | BadRow)[]> {
    for await (const batch of batches)
      yield batch.map((record) => {
        if ("problem" in record) return record;
        const image = Object.values(record.fields).map(imageIn).find(Boolean);
        return image ? { ...record, image } : { ...record, problem: "it has no image" };
      });
  }
  return { ...opened, batches: withImages() };
}

async function openItems(
  source: DataFile | DataFolder,
  tuned: TunedRun,
  options: ReadOptions,
): Promise<Items> {
  const { kind } = tuned;
  if (kind === "labelled-images") return openImages(source, options);
  if ("files" in source)
    throw dataError("format", "The model reads text, so it needs a file, not a folder.", "Choose one file.");
  const columns = tuned.columns ?? (await guessColumns(source, tuned, options));
  return openInputs(source, { kind, columns }, options);
}

/** Returns a name that none of the columns has, in any spelling. */
function freeName(wanted: string, columns: readonly string[]): string {
  const taken = new Set(columns.map(foldName));
  let name = wanted;
  for (let count = 2; taken.has(foldName(name)); count++) name = `${wanted}_${count}`;
  return name;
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

/** A file's content must be seekable, because it may be opened twice. Throws `DATA_INVALID`. */
export async function writePredictionRows(
  source: (DataFile & { readonly content: Seekable }) | DataFolder,
  tuned: TunedRun,
  options: PredictionOptions,
): Promise<PredictionRows> {
  const { append, onProgress, signal } = options;
  const items = await openItems(source, tuned, options);
  const [unreadable, unusable] = [new RowList(), new RowList()];
  const binary = new Set<string>();
  let [rows, size, offset, digest] = [0, 0, 0, 0];
  let example: ModelInput | undefined;

  const inputOf = async (item: Item): Promise<object | undefined> => {
    if ("problem" in item) return void unusable.add(item);
    if ("input" in item) {
      const input = withSystemMessage(item.input, tuned.system);
      example ??= input;
      return input;
    }
    const { at, image } = item;
    example ??= { text: typeof at === "string" ? at : `the image in row ${at}` };
    await append("data/images.bin", image);
    offset += image.length;
    return { offset: offset - image.length, size: image.length, hash: hashOf(image) };
  };
  const recordOf = (fields: Fields) => {
    const entries = Object.entries(fields).map(([name, value]) => {
      if (imageIn(value) === undefined) return [name, value] as const;
      binary.add(name);
      return [name, null] as const;
    });
    // Both are text, so that Python respells no number.
    const others = entries.filter(([, value]) => typeof value !== "string");
    return {
      record: JSON.stringify(Object.fromEntries(entries)),
      cells: Object.fromEntries(others.map(([name, value]) => [name, cellText(value)])),
    };
  };

  for await (const batch of items.batches) {
    signal?.throwIfAborted();
    let text = "";
    for (const item of batch) {
      if (!("fields" in item)) {
        unreadable.add(item);
        continue;
      }
      const line = `${JSON.stringify({ ...recordOf(item.fields), input: await inputOf(item) })}\n`;
      digest = (digest * 3 + (hashOf(line) % 2 ** 48)) % 2 ** 48;
      text += line;
      rows++;
    }
    size += text.length;
    await append("data/rows.jsonl", text);
    onProgress?.(rows);
  }

  if (unreadable.count > 0 && !options.skipBadRows)
    throw dataError(
      "bad-rows",
      unreadable.describe("cannot be read"),
      msg`Correct the file${onCommandLine(", or leave these rows out with --skip-bad-rows")}.`,
    );
  if (example === undefined)
    throw dataError(
      "too-few-rows",
      rows === 0 ? "There are no rows." : unusable.describe("cannot be given to the model"),
      "Choose a file with inputs like those on which the model was trained.",
    );
  const { columns } = items;
  const keys = isClassifier(tuned) ? ["prediction", "confidence"] : ["prediction"];
  const added = Object.fromEntries(keys.map((key) => [key, freeName(key, columns)]));
  await append("data/table.json", `${JSON.stringify({ columns, added, rows }, null, 2)}\n`);
  return {
    format: items.format,
    rows,
    added: Object.values(added),
    example,
    size: size + offset,
    digest: digest.toString(16).padStart(12, "0"),
    warnings: [
      items.warnings,
      unreadable.count > 0 ? unreadable.describe("cannot be read, and will be missing from the result") : [],
      unusable.count > 0 ? unusable.describe("will stay without a prediction") : [],
      binary.size > 0 ? `The result is text, so it leaves ${quotedList([...binary])} empty.` : [],
    ].flat(),
  };
}
