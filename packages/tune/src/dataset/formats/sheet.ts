/** Reads the rows of one sheet as its owner sees them: with merged cells filled, and with hidden rows and faults marked. */
import { CellFault } from "../fields.ts";
import { counted, dataError } from "../problems.ts";
import type { Cells } from "./header.ts";
import { chunksOf, textOf } from "./lines.ts";
import { type Attributes, isTrue, richText, type Visitor, visit } from "./xml.ts";
import type { ZipFile } from "./zip.ts";

/** Excel's own limit. */
const MAX_ROWS = 1_048_576;
/** Each record has a field for every column, however few cells its row has. */
const MAX_COLUMNS = 2_000;
const BATCH_ROWS = 500;
const MERGE = /<(?:\w+:)?mergeCell\s[^<>]*?ref=["']([A-Z]+)(\d+):([A-Z]+)(\d+)/g;
const FAR_ROW = /<(?:\w+:)?row r=["'](\d{7,})/g;

/** A model gets `text`, and a result has `shown`. */
export interface Value {
  readonly text: string;
  readonly shown: string;
}

type Cell = Value | CellFault;

/** What a sheet needs of its workbook. */
export interface Book {
  /** The writer has asked for all formulas to be calculated when the workbook is opened. */
  readonly isUncalculated: boolean;
  valueIn(cell: Attributes, value: string): Value;
  /** For a cell that holds its text itself. */
  inlineValueIn(cell: Attributes, text: string): Value;
}

/** Rows count from 1, and columns from 0. Both ends are included. */
export interface Merge {
  readonly top: number;
  readonly bottom: number;
  readonly left: number;
  readonly right: number;
}

interface Row {
  readonly at: number;
  readonly isHidden: boolean;
  /** Has holes for empty cells. */
  readonly cells: (Cell | undefined)[];
}

const columnIndexOf = (reference: string): number =>
  [...reference.replace(/\d+$/, "")].reduce((index, letter) => 26 * index + letter.charCodeAt(0) - 64, 0) - 1;

const tooLargeError = (limit: string, place: string): Error =>
  dataError(
    "format",
    `A sheet can have ${limit} at most, but one reaches ${place}.`,
    "Delete the cells beyond that limit, or export the data as CSV.",
  );

function requireRowInSheet(at: number): void {
  if (!(at <= MAX_ROWS)) throw tooLargeError(counted(MAX_ROWS, "row"), `row ${at}`);
}

/** Returns a function that takes the rows in order, and repeats each merged cell down its first column. */
function mergeFiller(merges: readonly Merge[]): (row: Row) => void {
  const starting = Map.groupBy(merges, ({ top }) => top);
  let open: (Merge & { readonly cell: Cell | undefined })[] = [];
  return ({ at, cells }) => {
    open = open.filter(({ bottom }) => bottom >= at);
    for (const merge of starting.get(at) ?? []) open.push({ ...merge, cell: cells[merge.left] });
    // LibreOffice keeps the values that a merged cell covers.
    for (const { top, left, right } of open) cells.fill(undefined, top === at ? left + 1 : left, right + 1);
    // A row that shows nothing of its own is a part of the row above.
    if (cells.some(Boolean)) for (const { left, cell } of open) if (cell) cells[left] = cell;
  };
}

const cellsOf = ({ at, isHidden, cells }: Row): Cells => ({
  at,
  isHidden,
  cells: Array.from(cells, (cell) => cell?.text ?? ""),
  shown: Array.from(cells, (cell) => (cell instanceof CellFault ? cell.text : (cell?.shown ?? ""))),
  faults: cells.filter(Boolean).some((cell) => cell instanceof CellFault)
    ? cells.map((cell) => (cell instanceof CellFault ? cell : undefined))
    : undefined,
});

export class Sheet {
  /** Known once the first row has been read. */
  readonly hiddenColumns: Set<number> = new Set();
  readonly #file: ZipFile | undefined;
  readonly #book: Book;
  /** The columns in which some formula has a result other than 0. */
  readonly #calculated = new Set<number>();

  constructor(file: ZipFile | undefined, book: Book) {
    [this.#file, this.#book] = [file, book];
  }

  /** A sheet lists them after its rows. Searching its text costs far less than parsing it, so this also refuses a sheet that is too long. */
  async merges(): Promise<Merge[]> {
    const merges: Merge[] = [];
    if (this.#file === undefined) return merges;
    let rest = "";
    for await (const piece of textOf(chunksOf(this.#file.stream()))) {
      const text = rest + piece;
      const end = text.lastIndexOf(">") + 1;
      for (const [, left = "", top, right = "", bottom] of text.slice(0, end).matchAll(MERGE))
        merges.push({
          top: Number(top),
          bottom: Number(bottom),
          left: columnIndexOf(left),
          right: columnIndexOf(right),
        });
      for (const [, at] of text.slice(0, end).matchAll(FAR_ROW)) requireRowInSheet(Number(at));
      rest = text.slice(end).slice(-200);
    }
    return merges;
  }

  /** Yields every row up to the last one that has a value, in batches. */
  async *rows(merges: readonly Merge[] = []): AsyncGenerator<Cells[]> {
    const parsed: Row[] = [];
    const fill = mergeFiller(merges);
    let batch: Cells[] = [];
    let next = 1;
    for await (const _ of visit(this.#file, this.#visitor(parsed)))
      for (const row of parsed.splice(0)) {
        fill(row);
        if (!row.cells.some(Boolean)) continue;
        requireRowInSheet(row.at);
        for (next = Math.min(next, row.at); next <= row.at; next++) {
          if (batch.push(next < row.at ? { at: next, cells: [] } : cellsOf(row)) < BATCH_ROWS) continue;
          yield batch;
          batch = [];
        }
      }
    yield batch;
  }

  /** openpyxl saves a formula without a result, and XlsxWriter with 0 in its place. */
  #cellOf(cell: Attributes, value: string, formula: string | undefined, column: number): Cell | undefined {
    if (cell.t === "e") return CellFault.ofError(value);
    if (formula !== undefined && cell.t !== "str") {
      if (value !== "" && value !== "0") this.#calculated.add(column);
      if (value === "" || (this.#book.isUncalculated && !this.#calculated.has(column)))
        return CellFault.ofFormula(formula);
    }
    return value ? this.#book.valueIn(cell, value) : undefined;
  }

  #visitor(rows: Row[]): Visitor {
    const rich = richText();
    let row: Row = { at: 0, isHidden: false, cells: [] };
    let cell: Attributes = {};
    let formula: string | undefined;
    let [column, value] = [-1, ""];
    return {
      open: (tag, attributes) => {
        if (tag === "c") {
          [cell, value, formula] = [attributes, "", undefined];
          column = cell.r ? columnIndexOf(cell.r) : column + 1;
        } else if (tag === "row") {
          row = { at: Number(attributes.r ?? row.at + 1), isHidden: isTrue(attributes.hidden), cells: [] };
          column = -1;
        } else if (tag === "col" && isTrue(attributes.hidden))
          for (let at = Number(attributes.min); at <= Math.min(Number(attributes.max), MAX_COLUMNS); at++)
            this.hiddenColumns.add(at - 1);
        else rich.open(tag, attributes);
      },
      close: (tag, text) => {
        if (tag === "v") value = text;
        else if (tag === "f") formula = text;
        else if (tag === "row") rows.push(row);
        else if (tag === "c") {
          const inline = rich.take();
          const own = inline
            ? this.#book.inlineValueIn(cell, inline)
            : this.#cellOf(cell, value, formula, column);
          if (!own?.text) return;
          if (column >= MAX_COLUMNS) throw tooLargeError(counted(MAX_COLUMNS, "column"), cell.r ?? "further");
          row.cells[column] = own;
        } else rich.close(tag, text);
      },
    };
  }
}
