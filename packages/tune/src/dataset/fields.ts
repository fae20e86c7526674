/** A record is one row of the user's file, with all of its columns and before any of them has a role. */
import { type BadRow, quoted } from "./problems.ts";
import { type Columns, foldName, type RoleChoices } from "./roles.ts";

/** Each value is JSON, a `CellFault` of a sheet, or bytes of Parquet. A number that JavaScript would respell is raw JSON. */
export type Fields = Readonly<Record<string, unknown>>;

export interface DataRecord {
  /** Its row as a spreadsheet numbers it, or else the line on which it begins. The file's `unit` says which. */
  readonly at: number;
  readonly fields: Fields;
  /** A table's row as the file has it, or as its sheet shows it. */
  readonly cells?: readonly string[];
  /** A blank row, or a repeated header. Only `everyRow` gives these. */
  readonly isFiller?: boolean;
  /** Its sheet does not show it. */
  readonly isHidden?: boolean;
}

/** A cell that has no value to train on. It is written out as its text. */
export class CellFault {
  readonly text: string;
  /** Continues a sentence such as "the label …". */
  readonly problem: string;
  readonly advice: string | undefined;

  private constructor(text: string, problem: string, advice?: string) {
    [this.text, this.problem, this.advice] = [text, problem, advice];
  }

  static ofError(text: string): CellFault {
    return new CellFault(text, `is the spreadsheet error ${quoted(text)}`);
  }

  static ofFormula(formula: string): CellFault {
    const advice = "Open the workbook in a spreadsheet, recalculate it, and save it";
    return new CellFault(`=${formula}`, "is a formula that was never calculated", advice);
  }

  toJSON(): string {
    return this.text;
  }
}

/** An export keeps an error only as text, in the spreadsheet's language: #N/A, #NV, #DIV/0!, #¡REF! or Err:502. */
const ERROR_TEXT = /^(#(N\/[ABD]|NV|Н\/Д|[¡¿]?\p{Lu}[\p{Lu}/0]{2,11}[!?])|Err:5\d\d)$/u;

export const faultIn = (value: unknown): CellFault | undefined =>
  value instanceof CellFault
    ? value
    : typeof value === "string" && value.length < 20 && ERROR_TEXT.test(value.trim())
      ? CellFault.ofError(value.trim())
      : undefined;

/** What the content of a table or a text file can leave open. */
export const FILE_FORMATS = ["table", "headerless", "lines", "prose"] as const;
export type FileFormat = (typeof FILE_FORMATS)[number];

/** The chosen columns help to tell a table's header from the titles above it. */
export interface ReadOptions extends RoleChoices {
  /** Default: UTF-8 or UTF-16. */
  readonly encoding?: string | undefined;
  /** Default: judged by the content. */
  readonly format?: FileFormat | undefined;
  /** A workbook's sheet. Default: the only visible one with data, or with known columns. */
  readonly sheet?: string | undefined;
  /** The default for `sheet`, if the workbook has a sheet of this name. */
  readonly preferredSheet?: string | undefined;
  /** Also gives the blank rows, repeated headers and rows that omit their last cells, so that a result can have the rows of its input. */
  readonly everyRow?: boolean | undefined;
}

export interface TextFacts {
  /** Its standard name, such as "utf-8". */
  readonly encoding: string;
  readonly hasByteOrderMark: boolean;
  /** The end of the first line. */
  readonly newline: string;
}

/** What a table has besides its rows. It is complete once a row has been read. */
export interface TableFacts {
  /** A sheet has none. */
  readonly separator?: string | undefined;
  /** The titles and blank rows above the header. */
  readonly above: readonly (readonly string[])[];
  readonly header?: readonly string[] | undefined;
}

export interface RecordFacts {
  /** For display, as in "CSV with semicolons". */
  readonly format: string;
  /** A column without a name is called by its position, from "1". The list grows as keys or such columns occur. */
  readonly columns: readonly string[];
  /** The file has no header. */
  readonly isPositional?: boolean;
  /** The roles of columns that the reader has made itself. */
  readonly roles?: Columns;
  readonly text?: TextFacts;
  readonly table?: TableFacts;
  /** The sheet that is read, and all that have data. */
  readonly sheet?: string;
  readonly sheets?: readonly string[];
  readonly hiddenColumns?: readonly string[];
  /** What `at` counts, if not lines. */
  readonly unit?: "row";
  /** What the reader has passed over, or doubts. The list grows while the file is read. */
  readonly warnings: readonly string[];
}

/** Says where a record is, for a message. A bare number is a line. */
export const placeIn = ({ unit }: RecordFacts, at: BadRow["at"], file?: string): BadRow["at"] =>
  typeof at === "number" && (unit || file) ? `${unit ?? "line"} ${at}${file ? ` of ${file}` : ""}` : at;

export interface Records extends RecordFacts {
  /** Can be read once. */
  readonly batches: AsyncIterable<readonly (DataRecord | BadRow)[]>;
}

/** Reads one format of text file. `read` gets all of its lines in order, with their endings, and then `undefined`. */
export interface LineReader extends RecordFacts {
  read(text: string | undefined, line: number, end?: string): (DataRecord | BadRow)[];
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
  typeof value === "object" &&
  value !== null &&
  !(value instanceof CellFault) &&
  !RAW_JSON.isRawJSON?.(value);

/** Writes any value on one line: a text as it is, and all else as JSON. */
export function cellText(value: unknown): string {
  if (typeof value === "string") return value;
  if (value instanceof CellFault) return value.text;
  return value === undefined || value === null ? "" : JSON.stringify(value);
}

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
