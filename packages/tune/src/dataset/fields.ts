/** A record is one row of the user's file, with all of its columns and before any of them has a role. */
import type { BadRow } from "./problems.ts";
import { type Columns, foldName, type RoleChoices } from "./roles.ts";

/** Each value is JSON, except that Parquet may have bytes. A number that JavaScript would respell is raw JSON. */
export type Fields = Readonly<Record<string, unknown>>;

export interface DataRecord {
  /** The line on which it begins, or its number where the format has no lines. */
  readonly at: number;
  readonly fields: Fields;
}

/** What the content of a table or a text file can leave open. */
export const FILE_FORMATS = ["table", "headerless", "lines", "prose"] as const;
export type FileFormat = (typeof FILE_FORMATS)[number];

/** The chosen columns help to tell a table's header from the titles above it. */
export interface ReadOptions extends RoleChoices {
  /** Default: UTF-8 or UTF-16. */
  readonly encoding?: string | undefined;
  /** Default: judged by the content. */
  readonly format?: FileFormat | undefined;
  /** A workbook's sheet. Default: the first visible one. */
  readonly sheet?: string | undefined;
}

export interface RecordFacts {
  /** For display, as in "CSV with semicolons". */
  readonly format: string;
  /** A column without a name is called by its position, from "1". In JSON, the list grows as keys occur. */
  readonly columns: readonly string[];
  /** The file has no header. */
  readonly isPositional?: boolean;
  /** The roles of columns that the reader has made itself. */
  readonly roles?: Columns;
  /** The sheets with data, of which one is read. */
  readonly sheets?: readonly string[];
  /** What `at` counts, if not lines. */
  readonly unit?: "row";
  /** What the reader has passed over, or doubts. The list grows while the file is read. */
  readonly warnings: readonly string[];
}

export interface Records extends RecordFacts {
  /** Can be read once. */
  readonly batches: AsyncIterable<readonly (DataRecord | BadRow)[]>;
}

/** Reads one format of text file. `read` gets all of its lines in order, and then `undefined`. */
export interface LineReader extends RecordFacts {
  read(text: string | undefined, line: number): (DataRecord | BadRow)[];
}

export const isBlank = (text: string): boolean => !/\S/.test(text);

export const isEmpty = (value: unknown): boolean =>
  value === undefined || value === null || (typeof value === "string" && isBlank(value));

const RAW_JSON = JSON as unknown as { rawJSON?(text: string): unknown; isRawJSON?(value: unknown): boolean };

/** Keeps the digits of a number such as 1.10, or of a long id. */
export const numberAsWritten = (text: string): unknown =>
  String(Number(text)) === text ? Number(text) : (RAW_JSON.rawJSON?.(text) ?? text);

/** Whether a value is a list or an object. */
export const isNested = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !RAW_JSON.isRawJSON?.(value);

/** Writes any value on one line: a text as it is, and all else as JSON. */
export const cellText = (value: unknown): string =>
  typeof value === "string" ? value : value === undefined || value === null ? "" : JSON.stringify(value);

/** Returns the first of these fields that an object has, in any letter case. */
export function fieldOf(record: unknown, ...names: string[]): unknown {
  if (!isNested(record)) return undefined;
  const key =
    names.find((name) => Object.hasOwn(record, name)) ??
    Object.keys(record).find((own) => names.map(foldName).includes(foldName(own)));
  return key === undefined ? undefined : Reflect.get(record, key);
}

/** A column's name may lead into lists and objects, as in `answers.text.0`. */
export function valueAt(fields: unknown, column: string): unknown {
  const whole = fieldOf(fields, column);
  const dot = column.lastIndexOf(".");
  return whole !== undefined || dot < 0
    ? whole
    : fieldOf(valueAt(fields, column.slice(0, dot)), column.slice(dot + 1));
}

/** Returns the file of an image in Hugging Face's layout. */
export function imageIn(value: unknown): Uint8Array | undefined {
  const bytes = value instanceof Uint8Array ? value : fieldOf(value, "bytes");
  return bytes instanceof Uint8Array ? bytes : undefined;
}
