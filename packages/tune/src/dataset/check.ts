/**
 * Checks a data set before anything is uploaded or paid. The same pass writes the rows in the one form that recipes read, so
 * a pod never parses the user's file, and trains on exactly what was checked. Memory use does not grow with a file's size.
 */
import { hashOf } from "./hash.ts";
import { copyOf, formatKeys, parseKeys } from "./hold-out.ts";
import { LabelDoubts } from "./label-doubts.ts";
import {
  combinedLabelsError,
  continuedLabels,
  FEW_ROWS_OF_A_LABEL,
  type LabelCount,
  labelWarnings,
  tooManyLabelsError,
} from "./labels.ts";
import { languageOf } from "./language.ts";
import type { DataSource } from "./parts.ts";
import { type BadRow, counted, quotedList, type Unsupported } from "./problems.ts";
import type { GoodRow, ReadFacts, RowOptions } from "./read-rows.ts";
import type { Row } from "./rows.ts";
import { type Division, type Split, Splitter } from "./splits.ts";
import { LengthSample } from "./tokens.ts";

const MAX_LABELS = 5_000;
const PREVIEW_ROWS = 5;
const LISTED_BAD_ROWS = 20;

/** What a model has learned before this training. */
export interface EarlierTraining {
  readonly labels: readonly string[];
  /** The `trainedKeys` of its `dataset.json`. */
  readonly trainedKeys?: string | undefined;
}

export interface DataOptions extends RowOptions {
  /** Gives labels that look alike the spelling that comes first. */
  readonly mergesLabels?: boolean | undefined;
  readonly earlier?: EarlierTraining | undefined;
  /** Appends to a file of the task's folder, such as `data/train.jsonl`. Without it, the data is only checked. */
  readonly append?: ((path: string, content: string | Uint8Array) => void | Promise<void>) | undefined;
  readonly onProgress?: ((rows: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface CheckedData extends Omit<ReadFacts, "texts"> {
  readonly rows: { readonly training: number; readonly heldOut: number; readonly bad: number };
  /** Set if the held-out rows are the user's own. */
  readonly ownSplit: Split | undefined;
  /** The commonest comes first. */
  readonly labels: readonly LabelCount[];
  /** The training rows that are left out, because their input is held out too. */
  readonly overlap: number;
  /** The rows' estimated lengths, from the 1st to the 100th percentile. Images have none. */
  readonly tokenPercentiles: readonly number[];
  /** A BCP 47 code, or "mul" for several. */
  readonly language: string | undefined;
  /** What a chat template must be able to render. */
  readonly conversations: { readonly hasSystem: boolean; readonly hasSeveralAnswers: boolean };
  /** The first rows. The user's own test rows are shown only if there are too few others. */
  readonly preview: readonly Row[];
  /** Only the first ones. */
  readonly badRows: readonly BadRow[];
  /** How many of the bad rows belong to each unsupported kind of task. */
  readonly unsupportedRows: Readonly<Partial<Record<Unsupported, number>>>;
  /** The questions' messages are among them. */
  readonly warnings: readonly string[];
  /** The characters of all rows, plus the bytes of their images. */
  readonly size: number;
  /** Changes whenever the rows do. */
  readonly digest: string;
}

function splitWarnings({
  overlap,
  spoiledTestRows,
  untrainedLabels,
  validationRowsTrained,
}: Division): string[] {
  const unknown = untrainedLabels.filter(Boolean);
  return [
    overlap > 0 ? `Leaving out ${counted(overlap, "training row")} whose input is also held out.` : [],
    spoiledTestRows > 0
      ? `Leaving out ${counted(spoiledTestRows, "test row")} that the earlier model was trained on.`
      : [],
    unknown.length > 0
      ? `Only held-out rows have these labels, so they cannot be learned: ${quotedList(unknown)}.`
      : [],
    validationRowsTrained > 0
      ? `The test rows are held out, and the training rows include ${counted(validationRowsTrained, "validation row")}.`
      : [],
  ].flat();
}

/** Throws `DATA_INVALID` if the data cannot be read as rows at all. For other faults, ask `objectionTo`. */
export async function checkData(source: DataSource, options: DataOptions = {}): Promise<CheckedData> {
  const { append, onProgress, signal, earlier } = options;
  const splitter = new Splitter(parseKeys(earlier?.trainedKeys));
  const doubts = new LabelDoubts(earlier?.labels ?? []);
  const lengths = new LengthSample();
  const firstRows = { training: [] as Row[], others: [] as Row[] };
  const badRows: BadRow[] = [];
  const unsupportedRows: Partial<Record<Unsupported, number>> = {};
  const conversations = { hasSystem: false, hasSeveralAnswers: false };
  const firstPlaces = new Map<string, BadRow["at"][]>();
  let [good, bad, heldOut, size, offset, digest] = [0, 0, 0, 0, 0, 0];

  const reject = (row: BadRow): void => {
    if (row.unsupported) unsupportedRows[row.unsupported] = (unsupportedRows[row.unsupported] ?? 0) + 1;
    if (bad++ < LISTED_BAD_ROWS) badRows.push(row);
  };
  const severalLabels = (labels: readonly string[]) =>
    options.combinesLabels ? undefined : combinedLabelsError(labels);
  const accept = (read: Row, key: number, { at, split = "train" }: GoodRow): void => {
    const row = "label" in read && options.mergesLabels ? { ...read, label: doubts.usual(read.label) } : read;
    if (!("image" in row)) lengths.add(row);
    if ("label" in row) {
      doubts.add(key, row.label, at);
      const places = firstPlaces.get(row.label) ?? [];
      if (places.length < FEW_ROWS_OF_A_LABEL) firstPlaces.set(copyOf(row.label), [...places, at]);
    } else if ("messages" in row) {
      conversations.hasSystem ||= row.messages[0]?.role === "system";
      conversations.hasSeveralAnswers ||= row.messages.length > 3;
    }
    good++;
    const shown = split === "train" ? firstRows.training : firstRows.others;
    if (shown.length < PREVIEW_ROWS) shown.push(row);
    splitter.add({ key, json: `${JSON.stringify(row)}\n`, label: "label" in row ? row.label : "" }, split);
    if (firstPlaces.size > MAX_LABELS)
      throw (
        severalLabels([...firstPlaces.keys()]) ??
        tooManyLabelsError(`more than ${counted(MAX_LABELS, "label")}`)
      );
  };
  const acceptImage = async (read: Extract<GoodRow, { content: unknown }>): Promise<void> => {
    const { at, image, label, content } = read;
    const problem = (await import("./images.ts")).imageProblemOf(content);
    if (problem) return reject({ at, problem });
    const hash = hashOf(content);
    accept({ image, label, offset, size: content.length, hash }, hash, read);
    offset += content.length;
    await append?.("data/images.bin", content);
  };
  const write = async (name: string, rows: readonly string[]): Promise<void> => {
    // Row by row, so that the digest does not depend on where the file's chunks end.
    for (const json of rows) digest = (digest * 3 + (hashOf(json) % 2 ** 48)) % 2 ** 48;
    const text = rows.join("");
    size += text.length;
    await append?.(`data/${name}.jsonl`, text);
  };
  const flush = async (isLast = false): Promise<void> => {
    signal?.throwIfAborted();
    await write("train", splitter.takeTraining());
    const test = splitter.takeTest();
    heldOut += test.length;
    if (isLast || test.length > 0) await write("test", test);
    onProgress?.(good + bad);
  };

  const { readRows } = await import("./read-rows.ts");
  const { texts, ...facts } = await readRows(source, options, async (batch) => {
    for (const read of batch)
      if ("problem" in read) reject(read);
      else if ("row" in read) accept(read.row, read.key, read);
      else await acceptImage(read);
    await flush();
  });
  const combined = facts.kind === "labelled-text" && severalLabels([...firstPlaces.keys()]);
  if (combined) throw combined;

  const division = splitter.finish(facts.splitColumn !== undefined && options.test === undefined);
  await flush(true);
  const labels = [...division.counts]
    .flatMap(([label, rows]) => (label === "" ? [] : { label, rows }))
    .sort((one, other) => other.rows - one.rows || (one.label < other.label ? -1 : 1));
  const continued = continuedLabels(labels, earlier?.labels ?? []);
  const absent = continued.filter((label) => !division.counts.has(label));
  const labelColumn =
    options.where === undefined ? facts.names.find((name) => name === facts.columns.label) : undefined;
  const found = doubts.finish(labels, firstPlaces, labelColumn);
  const questions = [...facts.questions, ...found.questions];
  const { encoding, sheet, format } = options;
  const manifest = {
    version: 1,
    kind: facts.kind,
    labels: [...labels.map(({ label }) => label), ...absent],
    ...(continued.length > 0 && { continuesLabels: true }),
    skipped: bad,
    distinctHeldOut: division.distinctHeldOut,
    input: facts.input,
    omitsEmptyLines: true,
    reading: { encoding, sheet, format, names: facts.names, isPositional: facts.isPositional },
    trainedKeys: formatKeys(division.trainedKeys),
  };
  await append?.("data/dataset.json", `${JSON.stringify(manifest, null, 2)}\n`);
  return {
    ...facts,
    questions,
    rows: { training: good - heldOut - division.overlap - division.spoiledTestRows, heldOut, bad },
    overlap: division.overlap,
    tokenPercentiles: lengths.percentiles(),
    ownSplit: division.own,
    labels,
    language: await languageOf(texts),
    conversations,
    preview: [...firstRows.training, ...firstRows.others].slice(0, PREVIEW_ROWS),
    badRows,
    unsupportedRows,
    warnings: [
      ...facts.warnings,
      ...splitWarnings(division),
      ...labelWarnings(labels, firstPlaces),
      ...(absent.length > 0
        ? [`No row has these labels of the earlier model, so it may forget them: ${quotedList(absent)}.`]
        : []),
      ...found.warnings,
      ...questions.map(({ message }) => message),
    ],
    size: size + offset,
    digest: ((digest + (division.own ? heldOut : 0)) % 2 ** 48).toString(16).padStart(12, "0"),
  };
}
