/** Reads the parts of a data set into rows. The first part decides the columns' roles, and the others must have them too. */
import { DekuperError, isDekuperError, msg, onCommandLine } from "@dekuper/protocol";
import {
  cellText,
  type DataRecord,
  type Fields,
  imageIn,
  placeIn,
  type ReadOptions,
  type Records,
  valueAt,
} from "./fields.ts";
import { peek } from "./formats/peek.ts";
import { keyOf } from "./hold-out.ts";
import type { LabelledImage } from "./images.ts";
import {
  type FileLayout,
  type LayoutChoices,
  layoutOf,
  namesInside,
  preferencePairsError,
  unknownRolesError,
} from "./layout.ts";
import { type DataSource, partsOf, type RecordPart } from "./parts.ts";
import { type BadRow, dataError, excerpt, quoted } from "./problems.ts";
import { NO_LABELS, type Question, Sample } from "./questions.ts";
import { columnsUsedBy, findColumn, findLayout, foldName, type InputSpec, type Layout } from "./roles.ts";
import { labelOf, rowOf, type TextRow } from "./rows.ts";
import { type Split, splitNamed } from "./splits.ts";

const HEAD_RECORDS = 500;
const MAX_HEAD_BATCHES = 16;
/** In characters. A workbook or a Parquet file stores a repeated text once, so few bytes can make long rows. */
const MAX_BATCH_LENGTH = 4_000_000;
const HIDDEN = { problem: "it is hidden, as by a filter", advice: "Show all rows and save the workbook" };

export interface RowOptions extends ReadOptions, LayoutChoices {
  /** The user's own test rows. */
  readonly test?: DataSource | undefined;
  /** Uses only some rows, as in `label=true` or `label!=-`. */
  readonly where?: string | undefined;
  /** Makes each combination of several labels a label of its own. */
  readonly combinesLabels?: boolean | undefined;
}

export type GoodRow = { readonly at: BadRow["at"]; readonly split: Split | undefined } & (
  | { readonly row: TextRow; readonly key: number }
  | LabelledImage
);

export type TakeRows = (rows: readonly (GoodRow | BadRow)[]) => Promise<void>;

export interface ReadFacts extends Layout {
  readonly format: string;
  readonly input: InputSpec;
  readonly ignoredColumns: readonly string[];
  readonly splitColumn?: string | undefined;
  /** What the user can choose among. */
  readonly names: readonly string[];
  readonly sheet?: string | undefined;
  readonly sheets?: readonly string[] | undefined;
  /** The file has no header. */
  readonly isPositional?: boolean | undefined;
  /** The rows that `where` has left out. */
  readonly excluded: number;
  readonly questions: readonly Question[];
  readonly warnings: readonly string[];
  /** A sample of the text. */
  readonly texts: readonly string[];
}

function conditionOf(
  where: string | undefined,
  names: readonly string[],
): { column?: string; holds(fields: Fields): boolean } {
  if (where === undefined) return { holds: () => true };
  const [, name, negation, wanted = ""] = /^(.+?)(!?)=(.*)$/s.exec(where) ?? [];
  if (name === undefined)
    throw new DekuperError(
      "USAGE",
      `The condition ${quoted(where)} is neither COLUMN=VALUE nor COLUMN!=VALUE.`,
    );
  const column = findColumn(names, name.trim());
  if (column === undefined) throw unknownRolesError(names, { columns: { text: name } });
  const folded = (text: string): string => text.trim().toLowerCase();
  return {
    column,
    holds: (fields) => (folded(cellText(valueAt(fields, column))) === folded(wanted)) !== (negation === "!"),
  };
}

/** If a role reads a part of a column, the column's other parts are unused. */
function unusedAmong(names: readonly string[], used: readonly string[], head: readonly Fields[]): string[] {
  return names.flatMap((name) => {
    if (used.includes(name)) return [];
    return used.some((own) => own.startsWith(`${name}.`))
      ? unusedAmong(namesInside(name, head), used, head)
      : name;
  });
}

/**
 * Returns a function that makes a record of each text, if the file lists the texts under their labels. Where labels
 * repeat, a list is rather one input in pieces, such as its words.
 */
function itemSplitter(
  { kind, columns }: Layout,
  head: readonly Fields[],
): (record: DataRecord) => DataRecord[] {
  const { text = "", label = "" } = columns;
  const lists = head.filter((fields) => Array.isArray(valueAt(fields, text)));
  const labels = new Set(lists.map((fields) => cellText(valueAt(fields, label))));
  if (kind !== "labelled-text" || labels.size <= lists.length / 2) return (record) => [record];
  return (record) =>
    [valueAt(record.fields, text)]
      .flat()
      .map((item) => ({ ...record, fields: { ...record.fields, [text]: item } }));
}

const lengthOf = ({ fields }: DataRecord): number =>
  Object.values(fields).reduce(
    (sum: number, value) => sum + (typeof value === "string" ? value.length : 0),
    0,
  );

class RowReader {
  readonly warnings: string[] = [];
  readonly #options: RowOptions;
  readonly #take: TakeRows;
  readonly #sample = new Sample();
  readonly #unused = new Set<string>();
  readonly #settled = new Set<string | undefined>();
  #first: { records: Records; layout: FileLayout } | undefined;
  #excluded = 0;

  constructor(options: RowOptions, take: TakeRows) {
    [this.#options, this.#take] = [options, take];
  }

  /** The options that make a later part agree with the first. */
  get options(): RowOptions {
    if (this.#first === undefined) return this.#options;
    const { records, layout } = this.#first;
    const { system: _, context: __, ...needed } = layout.columns;
    const columns = records.roles || records.isPositional ? {} : needed;
    return {
      ...this.#options,
      kinds: [layout.kind],
      columns: { ...this.#options.columns, ...columns },
      ...(records.sheet && { sheet: undefined, preferredSheet: records.sheet }),
    };
  }

  /** Returns the number of usable rows. `isNamed`: messages must say which file they mean. */
  async read({ name, split, open }: RecordPart, isNamed: boolean): Promise<number> {
    const { options } = this;
    const records = await open(options);
    const { head: batches, all } = await peek(
      records.batches,
      (read) =>
        read.flat().length >= HEAD_RECORDS || (read.length >= MAX_HEAD_BATCHES && records.columns.length > 0),
    );
    const head = batches
      .flat()
      .flatMap((record) => ("fields" in record ? [record.fields] : []))
      .slice(0, HEAD_RECORDS);
    if (records.columns.length === 0)
      throw dataError("format", "The file has no JSON object.", "Check its format, and its extension.");
    let layout = layoutOf(records, head, options);
    const { column: filtered, holds } = conditionOf(options.where, records.columns);
    const placeOf = (at: BadRow["at"]): BadRow["at"] => placeIn(records, at, isNamed ? name : undefined);
    let unused: string[] = [];
    const toRow = ({ at: number, fields, isHidden }: DataRecord): GoodRow | BadRow | [] => {
      if (!holds(fields)) {
        this.#excluded++;
        return [];
      }
      const at = placeOf(number);
      if (isHidden) return { at, ...HIDDEN };
      const marked = layout.splitColumn && cellText(valueAt(fields, layout.splitColumn));
      const own = split === "test" || split === "validation" || !marked ? split : splitNamed(marked);
      if (marked && own === undefined)
        return { at, problem: `its split ${quoted(marked)} is neither train, test nor validation` };
      if (layout.kind === "labelled-images") {
        const [label, content] = [
          labelOf(layout, fields, options.combinesLabels),
          imageIn(fields[layout.columns.image ?? ""]),
        ];
        if (typeof label !== "string") return { at, ...label };
        return content
          ? { at, split: own, image: String(at), label, content }
          : { at, problem: "it has no image" };
      }
      const row = rowOf(layout, fields, options.combinesLabels);
      if ("problem" in row) return { at, ...row };
      const key = keyOf(row);
      this.#sample.add(row, key, fields, unused);
      return { at, split: own, row, key };
    };

    const itemsOf = itemSplitter(layout, head);
    let [known, usable] = [0, 0];
    for await (const batch of all) {
      if (known !== records.columns.length) {
        known = records.columns.length;
        // An optional field, such as a system prompt, may first occur far down the file.
        const free = records.columns.map((own) =>
          options.ignore?.some((one) => findColumn(records.columns, one) === own) ? "" : own,
        );
        const wider = findLayout(free, { columns: layout.columns, kinds: [layout.kind] });
        layout = { ...layout, columns: { ...wider?.columns, ...layout.columns } };
        unused = unusedAmong(
          records.columns,
          [...columnsUsedBy(layout.columns), ...Object.values(layout.columns).map(String)],
          head,
        );
      }
      let [rows, length] = [[] as (GoodRow | BadRow)[], 0];
      for (const record of batch) {
        if ("problem" in record) {
          const { cells: _, ...bad } = record;
          rows.push({ ...bad, at: placeOf(bad.at) });
          continue;
        }
        for (const row of itemsOf(record).flatMap(toRow)) {
          rows.push(row);
          if (!("problem" in row)) usable++;
        }
        length += lengthOf(record);
        if (length < MAX_BATCH_LENGTH) continue;
        await this.#take(rows);
        [rows, length] = [[], 0];
      }
      await this.#take(rows);
    }
    const pairs = usable === 0 && preferencePairsError(records.columns, head);
    if (pairs) throw pairs;
    this.#first ??= { records, layout };
    for (const column of unused) this.#unused.add(column);
    this.#settled.add(filtered).add(layout.splitColumn);
    const hidden = columnsUsedBy(layout.columns).filter((column) => records.hiddenColumns?.includes(column));
    this.warnings.push(
      ...[
        ...records.warnings,
        ...hidden.map((column) => `The column ${quoted(column)} is used, although its sheet hides it.`),
      ].map((warning) => (isNamed ? `${excerpt(name, 80)}: ${warning}` : warning)),
    );
    return usable;
  }

  finish(): Omit<ReadFacts, "warnings"> {
    const { records, layout } = this.#first as { records: Records; layout: FileLayout };
    const { kind, columns } = layout;
    const names = [...new Set([...records.columns, ...this.#unused])];
    const ignored = (this.#options.ignore ?? []).map((name) => {
      const column = findColumn(names, name);
      if (column === undefined) throw unknownRolesError(names, { columns: { text: name } });
      return column;
    });
    const unusedColumns = [...this.#unused].filter((name) => !this.#settled.has(name));
    const isLabelGuessed =
      kind === "labelled-text" &&
      !this.#options.columns?.label &&
      !/^labels?$/.test(foldName(columns.label ?? ""));
    const isBareText = records.roles !== undefined && kind === "text";
    return {
      kind,
      format: records.format,
      columns: isBareText ? {} : columns,
      unusedColumns,
      ignoredColumns: ignored,
      splitColumn: layout.splitColumn,
      input: { kind, columns },
      names: isBareText ? [] : names,
      sheet: records.sheet,
      sheets: records.sheets,
      isPositional: records.isPositional,
      excluded: this.#excluded,
      questions: [
        ...(kind === "text" && records.table && this.#options.kinds === undefined ? [NO_LABELS] : []),
        ...this.#sample.questionsAbout(
          unusedColumns.filter((name) => !ignored.includes(name)),
          layout,
          isLabelGuessed,
        ),
      ],
      texts: this.#sample.texts,
    };
  }
}

/** Puts a file's name before the message of a fault in it. */
const naming =
  (name: string) =>
  (error: unknown): never => {
    if (!isDekuperError(error, "DATA_INVALID")) throw error;
    const { details, parts } = error;
    throw new DekuperError("DATA_INVALID", `${excerpt(name, 80)}: ${error.message}`, {
      details,
      hint: parts.hint,
    });
  };

const testError = (message: string): DekuperError =>
  dataError(
    "format",
    message,
    msg`Give test data in the training data's layout${onCommandLine(", or leave out --test")}.`,
  );

/** Passes the rows to `take`, in batches. Throws `DATA_INVALID`. */
export async function readRows(source: DataSource, options: RowOptions, take: TakeRows): Promise<ReadFacts> {
  const found = await partsOf(source, options);
  if ("images" in found) {
    const { readImages } = await import("./images.ts");
    const [chosen] = columnsUsedBy(options.columns ?? {});
    if (options.kinds?.includes("labelled-images") === false || (chosen ?? options.where) !== undefined)
      throw dataError(
        "format",
        "The data is folders of images, which have no columns or texts.",
        msg`Choose a data file${onCommandLine(", or leave out the flags for text")}.`,
      );
    const warnings = await readImages(found.images, take);
    const test = options.test && (await partsOf(options.test, { encoding: options.encoding }));
    if (test && !("images" in test)) throw testError("The test data has no folders of images.");
    if (test) warnings.push(...(await readImages(test.images, take, "test")));
    const input = { kind: "labelled-images", columns: {} } as const;
    const none = { unusedColumns: [], ignoredColumns: [], names: [], excluded: 0, questions: [], texts: [] };
    return { ...input, ...none, format: "a folder for each label", input, warnings };
  }

  const reader = new RowReader(options, take);
  const isNamed = found.parts.length > 1;
  for (const part of found.parts)
    await reader.read(part, isNamed).catch((error: unknown) => {
      // Competitions publish their test rows without the answers.
      if (part.split === "test" && isDekuperError(error) && error.details.fault === "columns")
        return reader.warnings.push(
          `${quoted(part.name)} lacks a column of the training rows, so it is ignored.`,
        );
      return isNamed ? naming(part.name)(error) : Promise.reject(error);
    });
  if (options.test) {
    const test = await partsOf(options.test, reader.options).catch(
      naming("name" in options.test ? options.test.name : "The test data"),
    );
    if ("images" in test) throw testError("The test data has no data file.");
    let usable = 0;
    for (const part of test.parts.filter(({ split }) => split !== "train"))
      usable += await reader.read({ ...part, split: "test" }, true).catch(naming(part.name));
    if (usable === 0) throw testError("The test data has no usable row.");
    reader.warnings.push(...test.warnings);
  }
  return { ...reader.finish(), warnings: [...found.warnings, ...reader.warnings] };
}
