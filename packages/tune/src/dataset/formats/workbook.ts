/** Reads one sheet of an XLSX workbook as a stream. Each cell becomes the text that Excel shows, without rounding. */
import { Parser } from "htmlparser2";
import { format as formatNumber, isDateFormat } from "numfmt";
import type { ReadOptions, Records } from "../fields.ts";
import { copyOf } from "../hold-out.ts";
import { dataError, quoted, quotedList } from "../problems.ts";
import { foldName } from "../roles.ts";
import { type Cells, cellReader, findHeader, headerByContent, trimmedRows } from "./header.ts";
import { chunksOf, MAX_ROW_LENGTH, textOf } from "./lines.ts";
import { peek } from "./peek.ts";
import type { ZipFile } from "./zip.ts";

const HEAD_ROWS = 500;
/** Cells refer to a table of all the workbook's texts, which must be in memory. */
const MAX_TEXTS_MIB = 256;
const MAX_COLUMNS = 16_384;
const DAYS_FROM_1900_TO_1904 = 1_462;
/** The built-in formats for dates and times depend on the reader's country. */
const BUILT_IN_FORMATS = new Map([
  ...[9, 10].map((id) => [id, id === 9 ? "0%" : "0.00%"] as const),
  ...[14, 15, 16, 17].map((id) => [id, "yyyy-mm-dd"] as const),
  ...[18, 19, 20, 21, 45, 46, 47].map((id) => [id, "hh:mm:ss"] as const),
  [22, "yyyy-mm-dd hh:mm"],
]);

type Attributes = Readonly<Record<string, string>>;

interface Visitor {
  open?(tag: string, attributes: Attributes): void;
  /** `text` is what the element has after its last child. */
  close?(tag: string, text: string): void;
}

/** Yields after each piece of the file. Tags lose their namespaces. */
async function* visit(file: ZipFile | undefined, { open, close }: Visitor): AsyncGenerator<void> {
  if (file === undefined) return;
  const local = (tag: string): string => tag.slice(tag.indexOf(":") + 1);
  let text = "";
  const parser = new Parser(
    {
      onopentag(tag, attributes) {
        text = "";
        open?.(local(tag), attributes);
      },
      ontext(more) {
        text += more;
      },
      onclosetag: (tag) => close?.(local(tag), text),
    },
    { xmlMode: true },
  );
  for await (const piece of textOf(chunksOf(file.stream()))) {
    parser.write(piece);
    if (text.length > MAX_ROW_LENGTH)
      throw dataError("format", "The workbook has a cell that is too long.", "Save it again in Excel.");
    yield;
  }
}

async function visitAll(file: ZipFile | undefined, visitor: Visitor): Promise<void> {
  for await (const _ of visit(file, visitor));
}

/** Collects the runs of one rich text. `rPh` holds a pronunciation, which the cell does not show. */
function richText(): Required<Visitor> & { take(): string } {
  let [whole, isPhonetic] = ["", false];
  return {
    open(tag) {
      if (tag === "rPh") isPhonetic = true;
    },
    close(tag, text) {
      if (tag === "rPh") isPhonetic = false;
      if (tag === "t" && !isPhonetic) whole += text;
    },
    take() {
      const text = whole.replace(/_x([\dA-F]{4})_/gi, (_, hex) =>
        String.fromCharCode(Number.parseInt(hex, 16)),
      );
      whole = "";
      return text.replace(/\r\n?/g, "\n");
    },
  };
}

async function sharedTextsOf(file: ZipFile | undefined): Promise<string[]> {
  if (file && file.size > MAX_TEXTS_MIB * 2 ** 20)
    throw dataError(
      "format",
      `The workbook has more than ${MAX_TEXTS_MIB} MiB of text.`,
      "Save it as CSV in UTF-8.",
    );
  const texts: string[] = [];
  const rich = richText();
  await visitAll(file, {
    open: rich.open,
    close: (tag, text) => (tag === "si" ? void texts.push(copyOf(rich.take())) : rich.close(tag, text)),
  });
  return texts;
}

/** Returns the number format of each style. */
async function numberFormatsOf(file: ZipFile | undefined): Promise<(string | undefined)[]> {
  const codes = new Map<number, string | undefined>(BUILT_IN_FORMATS);
  const styles: (string | undefined)[] = [];
  let isInCellStyles = false;
  await visitAll(file, {
    open(tag, { numFmtId, formatCode }) {
      if (tag === "numFmt") codes.set(Number(numFmtId), formatCode);
      if (tag === "cellXfs") isInCellStyles = true;
      if (tag === "xf" && isInCellStyles) styles.push(codes.get(Number(numFmtId)));
    },
    close(tag) {
      if (tag === "cellXfs") isInCellStyles = false;
    },
  });
  return styles;
}

/** Dates, percentages and codes such as 007 mean nothing without their format. Other numbers keep Excel's 15 digits. */
function numberText(value: number, pattern: string | undefined, isFrom1904: boolean): string {
  const plain = String(Number(value.toPrecision(15)));
  if (pattern === undefined) return plain;
  try {
    if (isDateFormat(pattern))
      return formatNumber(pattern, value + (isFrom1904 ? DAYS_FROM_1900_TO_1904 : 0));
    if (pattern.endsWith("%")) return `${Number((100 * value).toPrecision(15))}%`;
    return /^00/.test(pattern) && Number.isInteger(value) ? formatNumber(pattern, value) : plain;
  } catch {
    return plain; // the pattern is not valid
  }
}

const columnIndexOf = (reference: string): number =>
  [...reference.replace(/\d+$/, "")].reduce((index, letter) => 26 * index + letter.charCodeAt(0) - 64, 0) - 1;

async function* rowsOf(
  sheet: ZipFile | undefined,
  textIn: (cell: Attributes, value: string) => string,
): AsyncGenerator<Cells[]> {
  const rows: Cells[] = [];
  const rich = richText();
  let cells: string[] = [];
  let cell: Attributes = {};
  let [at, value] = [0, ""];
  const visitor: Visitor = {
    open(tag, attributes) {
      if (tag === "row") [at, cells] = [Number(attributes.r ?? at + 1), []];
      else if (tag === "c") [cell, value] = [attributes, ""];
      else rich.open(tag, attributes);
    },
    close(tag, text) {
      if (tag === "v") value = text;
      else if (tag === "row") rows.push({ at, cells: Array.from(cells, (own) => own ?? "") });
      else if (tag === "c")
        cells[Math.min(cell.r ? columnIndexOf(cell.r) : cells.length, MAX_COLUMNS)] =
          rich.take() || (value && textIn(cell, value));
      else rich.close(tag, text);
    },
  };
  for await (const _ of visit(sheet, visitor)) yield rows.splice(0);
}

export async function openWorkbook(files: readonly ZipFile[], options: ReadOptions): Promise<Records> {
  const fileAt = (path: string): ZipFile | undefined => files.find((file) => file.path === path);
  const paths = new Map<string | undefined, string>();
  await visitAll(fileAt("xl/_rels/workbook.xml.rels"), {
    open: (_, { Id, Target = "" }) =>
      paths.set(Id, Target.startsWith("/") ? Target.slice(1) : `xl/${Target}`),
  });
  const sheets: { name: string; file: ZipFile | undefined; isVisible: boolean }[] = [];
  let isFrom1904 = false;
  await visitAll(fileAt("xl/workbook.xml"), {
    open(tag, attributes) {
      const { name = "", state = "visible", date1904 } = attributes;
      const id = Object.entries(attributes).find(([key]) => key.endsWith(":id"))?.[1];
      if (tag === "workbookPr") isFrom1904 = date1904 === "1" || date1904 === "true";
      if (tag === "sheet")
        sheets.push({ name, file: fileAt(paths.get(id) ?? ""), isVisible: state === "visible" });
    },
  });
  const texts = await sharedTextsOf(files.find(({ path }) => /^xl\/sharedStrings\.xml$/i.test(path)));
  const patterns = await numberFormatsOf(fileAt("xl/styles.xml"));
  const textIn = ({ t: type = "n", s: style }: Attributes, value: string): string => {
    if (type === "s") return texts[Number(value)] ?? "";
    if (type === "b") return value === "1" ? "TRUE" : "FALSE";
    return type === "n" ? numberText(Number(value), patterns[Number(style ?? 0)], isFrom1904) : value;
  };

  const filled = [];
  for (const sheet of sheets) {
    if (options.sheet === undefined ? !sheet.isVisible : foldName(sheet.name) !== foldName(options.sheet))
      continue;
    const first: Cells[] = [];
    for await (const rows of rowsOf(sheet.file, textIn)) if (first.push(...trimmedRows(rows)) > 0) break;
    if (first.length > 0)
      filled.push({ ...sheet, hasHeader: findHeader(first, options, true) !== undefined });
  }
  const sheet = filled.find(({ hasHeader }) => hasHeader) ?? filled[0];
  if (sheet === undefined)
    throw dataError(
      "format",
      options.sheet === undefined
        ? "The workbook is empty."
        : `There is no sheet ${quoted(options.sheet)} with data.`,
      `Its sheets are ${quotedList(sheets.map(({ name }) => name))}.`,
    );

  const { head, all } = await peek(
    rowsOf(sheet.file, textIn),
    (batches) => batches.flat().length > HEAD_ROWS,
  );
  const first = trimmedRows(head.flat().slice(0, HEAD_ROWS));
  const widths = first.map(({ cells }) => cells.length).sort((one, other) => one - other);
  const width = widths[widths.length >> 1] ?? 1;
  const header = findHeader(first, options, width > 1) ?? headerByContent(first, width, options);
  const others = filled.flatMap(({ name }) => (name === sheet.name ? [] : name));
  const ignored =
    others.length > 0 ? [`Only the sheet ${quoted(sheet.name)} is read, and not ${quotedList(others)}.`] : [];
  // A sheet has no separators that could shift a cell, so a column without a name is a column like any other.
  const names = Array.from({ length: widths.at(-1) ?? 0 }, (_, at) => header.names[at] ?? "");
  const { read, ...facts } = cellReader(
    { ...header, names, warnings: [...ignored, ...header.warnings] },
    "XLSX",
  );
  const padded = ({ at, cells }: Cells): Cells => ({
    at,
    cells: [...cells, ...names.slice(cells.length).fill("")],
  });
  async function* batches(): AsyncGenerator<Exclude<ReturnType<typeof read>, []>[]> {
    for await (const rows of all) yield rows.map(padded).flatMap(read);
  }
  return { ...facts, unit: "row", sheets: filled.map(({ name }) => name), batches: batches() };
}
