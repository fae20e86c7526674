/** Opens an XLSX workbook, finds the sheet that is meant, and reads it as a stream. */
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { candidateOf, choiceDetails, describeCandidates } from "../candidates.ts";
import type { DataRecord, ReadOptions, Records } from "../fields.ts";
import { copyOf } from "../hold-out.ts";
import { type BadRow, dataError, flag, quoted, quotedList } from "../problems.ts";
import { foldName } from "../roles.ts";
import {
  BUILT_IN_FORMATS,
  BUILT_IN_FORMATS_FOR_MODELS,
  numberText,
  shownNumber,
  shownText,
} from "./cell-text.ts";
import { type Cells, cellReader, findHeader, headerByContent, trimmedRows } from "./header.ts";
import { peek } from "./peek.ts";
import { type Book, Sheet, type Value } from "./sheet.ts";
import { type Attributes, isTrue, richText, unescaped, visitAll } from "./xml.ts";
import type { ZipFile } from "./zip.ts";

/** Cells refer to a table of all the workbook's texts, which must be in memory. */
const MAX_TEXTS_MIB = 256;

interface FilledSheet {
  readonly name: string;
  readonly sheet: Sheet;
  readonly head: readonly Cells[];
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

/** Returns the number formats of each style: for a model's text, and for the shown one. */
async function numberFormatsOf(
  file: ZipFile | undefined,
): Promise<Record<keyof Value, string | undefined>[]> {
  const codes = new Map<number, string | undefined>();
  const styles: number[] = [];
  let isInCellStyles = false;
  await visitAll(file, {
    open(tag, { numFmtId, formatCode }) {
      if (tag === "numFmt") codes.set(Number(numFmtId), formatCode);
      if (tag === "cellXfs") isInCellStyles = true;
      if (tag === "xf" && isInCellStyles) styles.push(Number(numFmtId));
    },
    close(tag) {
      if (tag === "cellXfs") isInCellStyles = false;
    },
  });
  return styles.map((id) => ({
    text: codes.get(id) ?? BUILT_IN_FORMATS_FOR_MODELS.get(id),
    shown: codes.get(id) ?? BUILT_IN_FORMATS.get(id),
  }));
}

async function sheetsIn(
  files: readonly ZipFile[],
): Promise<{ name: string; sheet: Sheet; isVisible: boolean }[]> {
  const fileAt = (path = ""): ZipFile | undefined =>
    files.find((file) => file.path.toLowerCase() === path.toLowerCase());
  const paths = new Map<string | undefined, string>();
  await visitAll(fileAt("xl/_rels/workbook.xml.rels"), {
    open: (_, { Id, Target = "" }) =>
      paths.set(Id, Target.startsWith("/") ? Target.slice(1) : `xl/${Target}`),
  });
  const listed: { name: string; id: string | undefined; isVisible: boolean }[] = [];
  let [isFrom1904, isUncalculated] = [false, false];
  await visitAll(fileAt("xl/workbook.xml"), {
    open(tag, attributes) {
      const { name = "", state = "visible", date1904, fullCalcOnLoad } = attributes;
      const id = Object.entries(attributes).find(([key]) => key.endsWith(":id"))?.[1];
      if (tag === "workbookPr") isFrom1904 ||= isTrue(date1904);
      if (tag === "calcPr") isUncalculated = isTrue(fullCalcOnLoad);
      if (tag === "sheet") listed.push({ name, id, isVisible: state === "visible" });
    },
  });
  const texts = await sharedTextsOf(fileAt("xl/sharedStrings.xml"));
  const patterns = await numberFormatsOf(fileAt("xl/styles.xml"));
  const patternOf = ({ s: style = "0" }: Attributes, use: keyof Value): string | undefined =>
    patterns[Number(style)]?.[use];
  const textValue = (cell: Attributes, text: string): Value => ({
    text,
    shown: shownText(text, patternOf(cell, "shown")),
  });
  const book: Book = {
    isUncalculated,
    inlineValueIn: textValue,
    valueIn(cell, value) {
      const { t: type = "n" } = cell;
      if (type === "s") return textValue(cell, texts[Number(value)] ?? "");
      if (type === "b") return textValue({}, isTrue(value) ? "TRUE" : "FALSE");
      if (type !== "n") return textValue(cell, unescaped(value));
      return {
        text: numberText(Number(value), patternOf(cell, "text"), isFrom1904),
        shown: shownNumber(Number(value), patternOf(cell, "shown"), isFrom1904),
      };
    },
  };
  return listed.map(({ id, ...facts }) => ({ ...facts, sheet: new Sheet(fileAt(paths.get(id)), book) }));
}

function sheetError(message: string, sheets: readonly FilledSheet[]): DekuperError {
  // The first of the widest rows is the header, rather than a title.
  const candidates = sheets.map(({ name, head }) =>
    candidateOf(name, head.toSorted((one, other) => other.cells.length - one.cells.length)[0]?.cells ?? []),
  );
  const lines = describeCandidates(candidates, (name) => flag("sheet", name));
  return new DekuperError("DATA_INVALID", message, {
    details: { fault: "sheet", ...choiceDetails({ sheets: candidates }) },
    hint: msg`Choose a sheet${onCommandLine(`:\n${lines}`, ".")}`,
  });
}

const isNamed = (name: string, wanted: string | undefined): boolean =>
  wanted !== undefined && foldName(name) === foldName(wanted);

function chooseSheet(sheets: readonly FilledSheet[], options: ReadOptions): FilledSheet {
  if (sheets.length === 0) throw dataError("format", "The workbook is empty.", "Check its path.");
  const wanted = options.sheet ?? options.preferredSheet;
  const named =
    sheets.find(({ name }) => name === wanted) ?? sheets.find(({ name }) => isNamed(name, wanted));
  if (named) return named;
  if (options.sheet !== undefined)
    throw sheetError(`There is no sheet ${quoted(options.sheet)} with data.`, sheets);
  const [only, ...others] =
    sheets.length === 1 ? sheets : sheets.filter(({ head }) => findHeader(head, options, true));
  if (only && others.length === 0) return only;
  const names = quotedList(sheets.map(({ name }) => name));
  throw sheetError(`It is unclear which sheet to read. The workbook has ${names}.`, sheets);
}

export async function openWorkbook(files: readonly ZipFile[], options: ReadOptions): Promise<Records> {
  const filled: FilledSheet[] = [];
  for (const { name, sheet, isVisible } of await sheetsIn(files)) {
    if (!isVisible && !isNamed(name, options.sheet)) continue;
    for await (const rows of sheet.rows()) {
      const head = trimmedRows(rows);
      if (head.length === 0) continue;
      filled.push({ name, sheet, head });
      break;
    }
  }
  const { name, sheet } = chooseSheet(filled, options);

  const merges = await sheet.merges();
  const { head, all } = await peek(
    sheet.rows(merges),
    (batches) => trimmedRows(batches.at(-1) ?? []).length > 0,
  );
  const first = trimmedRows(head.at(-1) ?? []);
  const widths = first.map(({ cells }) => cells.length).sort((one, other) => one - other);
  const width = widths[widths.length >> 1] ?? 1;
  const header = findHeader(first, options, width > 1) ?? headerByContent(first, width, options);
  // The cells of a header may be merged with those below them.
  const at = merges.reduce(
    (end, { top, bottom }) => (top === header.at ? Math.max(end, bottom) : end),
    header.at,
  );
  const others = filled.flatMap((other) => (other.name === name ? [] : other.name));
  const ignored =
    others.length > 0 && options.sheet === undefined
      ? [`Only the sheet ${quoted(name)} is read, and not ${quotedList(others)}.`]
      : [];
  const { read, ...facts } = cellReader(
    { ...header, end: at, warnings: [...ignored, ...header.warnings] },
    { format: "XLSX" },
  );
  async function* batches(): AsyncGenerator<(DataRecord | BadRow)[]> {
    for await (const rows of all) yield rows.flatMap(read);
  }
  return {
    ...facts,
    sheet: name,
    sheets: filled.map((one) => one.name),
    hiddenColumns: facts.columns.filter((_, column) => sheet.hiddenColumns.has(column)),
    batches: batches(),
  };
}
