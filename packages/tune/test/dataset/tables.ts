/** Generated tables, and a writer for each format. Files of other programs' writers are in `files/`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { BlobReader, Uint8ArrayWriter, ZipWriter } from "@zip.js/zip.js/lib/zip-core-native.js";
import * as fc from "fast-check";
import Papa from "papaparse";
import type { DataFile } from "../../src/dataset/records.ts";
import { file } from "./checked.ts";

export interface Table {
  /** Has "text" and "label". */
  readonly header: readonly string[];
  /** Some are blank, but not the last, which a sheet could not store. */
  readonly rows: readonly (readonly string[])[];
}

const AWKWARD = [
  ...[",", ";", "|", "\t", "\n", '"', '""', "'", " ", "\\", "<b>&amp;", "_x0041_", "{text}"],
  ...["=1+1", "-12,50", "+49", "@home", "007", "1.0", "1e5", "2024-02-01", "TRUE", "null", "NA"],
  ...["Grüße", "€", "米饭", "😀", "\u200f", "\u2028", "word", "two words"],
];

/** No cell has both a tab and a line break: in a TSV file, such a cell can look exactly like two rows. */
const cells = fc
  .array(fc.constantFrom(...AWKWARD), { maxLength: 5 })
  .map((parts) => parts.join(""))
  .filter((cell) => !(cell.includes("\t") && cell.includes("\n")));

const headers = fc
  .subarray(["No", "Größe (m)", "Note; or remark", "Sum, in €"])
  .chain((more) => fc.shuffledSubarray(["text", "label", ...more], { minLength: more.length + 2 }));

export const tables: fc.Arbitrary<Table> = headers.chain((header) => {
  const row = fc.array(cells, { minLength: header.length, maxLength: header.length });
  const blank = fc.constant(header.map(() => ""));
  return fc
    .tuple(
      fc.array(fc.oneof({ arbitrary: row, weight: 5 }, blank), { maxLength: 15 }),
      row.filter((own) => /\S/.test(own[header.indexOf("text")] ?? "")),
    )
    .map(([rows, last]) => ({ header, rows: [...rows, last] }));
});

export const fixture = (name: string): DataFile =>
  file(name, readFileSync(join(import.meta.dirname, "files", name)));

export async function zipOf(files: Record<string, string | Uint8Array>): Promise<Uint8Array> {
  const writer = new ZipWriter(new Uint8ArrayWriter(), { useWebWorkers: false });
  for (const [path, bytes] of Object.entries(files))
    await writer.add(path, new BlobReader(new Blob([Buffer.from(bytes)])));
  return writer.close();
}

/** `sheet` is the XML of the only sheet's rows. */
export const workbookOf = (sheet: string, more: Record<string, string> = {}): Promise<Uint8Array> =>
  zipOf({
    "xl/workbook.xml": '<workbook><sheets><sheet name="Sheet1" r:id="a"/></sheets></workbook>',
    "xl/_rels/workbook.xml.rels": '<Relationships><Relationship Id="a" Target="a.xml"/></Relationships>',
    "xl/a.xml": `<worksheet><sheetData>${sheet}</sheetData></worksheet>`,
    ...more,
  });

/** `format` is a number format's code, or the number of a built-in one. */
export type FormattedCell = string | { readonly value: string | number; readonly format: string | number };

export function formattedWorkbookOf(rows: readonly (readonly FormattedCell[])[]): Promise<Uint8Array> {
  const codes: string[] = [];
  const styles: string[] = [];
  const xmlOf = (cell: FormattedCell): string => {
    const { value, format } = typeof cell === "string" ? { value: cell, format: 0 } : cell;
    const id = typeof format === "number" ? format : 200 + codes.length;
    if (typeof format === "string") codes.push(`<numFmt numFmtId="${id}" formatCode='${format}'/>`);
    const style = styles.push(`<xf numFmtId="${id}"/>`) - 1;
    return typeof value === "number"
      ? `<c s="${style}"><v>${value}</v></c>`
      : `<c s="${style}" t="inlineStr"><is><t>${value}</t></is></c>`;
  };
  const sheet = rows.map((row) => `<row>${row.map(xmlOf).join("")}</row>`).join("");
  return workbookOf(sheet, {
    "xl/styles.xml": `<styleSheet>${codes.join("")}<cellXfs>${styles.join("")}</cellXfs></styleSheet>`,
  });
}

/** Leaves out empty cells and rows, as Excel does. */
function xlsxOf({ header, rows }: Table): Promise<Uint8Array> {
  const texts: string[] = [];
  const escaped = (text: string): string =>
    text.replaceAll("_x", "_x005F_x").replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  const sheet = [header, ...rows].map((row, at) => {
    const filled = row.map(
      (text, column) =>
        text && `<c r="${"ABCDEF"[column]}${at + 1}" t="s"><v>${texts.push(escaped(text)) - 1}</v></c>`,
    );
    return filled.some(Boolean) ? `<row r="${at + 1}">${filled.join("")}</row>` : "";
  });
  const shared = `<sst>${texts.map((text) => `<si><t>${text}</t></si>`).join("")}</sst>`;
  return workbookOf(sheet.join(""), { "xl/sharedStrings.xml": shared });
}

/** A struct's fields by their ids. Numbers are 32-bit integers, and all lists have fewer than 15 items. */
type Thrift = number | bigint | string | Thrift[] | { [id: number]: Thrift };

const varint = (value: number): number[] =>
  value < 128 ? [value] : [(value & 127) | 128, ...varint(value >> 7)];
const typeOf = (value: Thrift | undefined): number =>
  Array.isArray(value) ? 9 : ({ number: 5, bigint: 6, string: 8 }[typeof value as string] ?? 12);

function thrift(value: Thrift): number[] {
  if (typeof value === "string") return [...varint(Buffer.byteLength(value)), ...Buffer.from(value)];
  if (typeof value !== "object") return varint(2 * Number(value));
  if (Array.isArray(value)) return [(value.length << 4) | typeOf(value[0]), ...value.flatMap(thrift)];
  return [...Object.entries(value).flatMap(([id, own]) => [typeOf(own), 2 * Number(id), ...thrift(own)]), 0];
}

/** Writes one row group of required texts, each column as one plain page. */
export function parquetOf({ header, rows }: Table, claimedRows: number = rows.length): Uint8Array {
  const sizeOf = ({ length }: { length: number }): Buffer => Buffer.from(Uint32Array.of(length).buffer);
  const bytes = [...Buffer.from("PAR1")];
  const count = BigInt(claimedRows);
  const columns = header.map((name, at) => {
    const texts = rows.map((row) => Buffer.from(row[at] ?? ""));
    const page = Buffer.concat(texts.flatMap((text) => [sizeOf(text), text]));
    const start = BigInt(bytes.length);
    bytes.push(
      ...thrift({ 1: 0, 2: page.length, 3: page.length, 5: { 1: rows.length, 2: 0, 3: 3, 4: 3 } }),
      ...page,
    );
    const size = BigInt(bytes.length) - start;
    return { 2: start, 3: { 1: 6, 2: [0], 3: [name], 4: 0, 5: count, 6: size, 7: size, 9: start } };
  });
  const schema = [{ 4: "table", 5: header.length }, ...header.map((name) => ({ 1: 6, 3: 0, 4: name, 6: 0 }))];
  const footer = thrift({
    1: 1,
    2: schema,
    3: count,
    4: [{ 1: columns, 2: BigInt(bytes.length), 3: count }],
  });
  return Buffer.from([...bytes, ...footer, ...sizeOf(footer), ...Buffer.from("PAR1")]);
}

const csvOf = ({ header, rows }: Table, delimiter: string, newline = "\n"): string =>
  Papa.unparse([header, ...rows], { delimiter, newline }) + newline;

const objectsOf = ({ header, rows }: Table): object[] =>
  rows.map((row) => Object.fromEntries(header.map((name, at) => [name, row[at]])));

const jsonlOf = (table: Table): string =>
  objectsOf(table)
    .map((one) => `${JSON.stringify(one)}\n`)
    .join("");

export const WRITERS: Readonly<Record<string, (table: Table) => Promise<DataFile>>> = {
  CSV: async (table) => file("a.csv", csvOf(table, ",")),
  "Excel's CSV with semicolons": async (table) => file("a.csv", `\ufeff${csvOf(table, ";", "\r\n")}`),
  "CSV with bars": async (table) => file("a.csv", csvOf(table, "|")),
  TSV: async (table) => file("a.tsv", csvOf(table, "\t")),
  "Excel's Unicode text": async (table) =>
    file("a.txt", Buffer.from(`\ufeff${csvOf(table, "\t", "\r\n")}`, "utf16le")),
  JSONL: async (table) => file("a.jsonl", jsonlOf(table)),
  JSON: async (table) => file("a.json", JSON.stringify(objectsOf(table), null, 1)),
  XLSX: async (table) => file("a.xlsx", await xlsxOf(table)),
  Parquet: async (table) => file("a.parquet", parquetOf(table)),
  gzip: async (table) => file("a.jsonl.gz", gzipSync(jsonlOf(table))),
  ZIP: async (table) => file("a.zip", await zipOf({ "set/a.csv": csvOf(table, ",") })),
};

export async function all<Item>({ batches }: { batches: AsyncIterable<readonly Item[]> }): Promise<Item[]> {
  const items = [];
  for await (const batch of batches) items.push(...batch);
  return items;
}
