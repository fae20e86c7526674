/** Reads Parquet, one row group at a time. */
import { isDekuperError } from "@dekuper/protocol";
import { type FileMetaData, parquetMetadataAsync, parquetReadObjects, parquetSchema } from "hyparquet";
import { type DataRecord, fieldOf, numberAsWritten, type Records, valueAt } from "../fields.ts";
import { dataError, excerpt } from "../problems.ts";
import type { Seekable } from "./lines.ts";

/** A row group is decoded as a whole. */
const MAX_GROUP_MIB = 1_024;
const BATCH_ROWS = 1_000;
const UTF_8 = new TextDecoder("utf-8", { fatal: true });

function damaged(cause: unknown): never {
  // These report that the file has changed.
  if (cause instanceof DOMException || isDekuperError(cause)) throw cause;
  const message = `The Parquet file cannot be read: ${excerpt((cause as Error).message, 80)}.`;
  throw dataError("format", message, "Download it again, or export it as JSONL.");
}

/** Hugging Face stores each label as a number, and the labels' names in the metadata. */
function labelNamesOf({ key_value_metadata: entries = [] }: FileMetaData): Map<string, readonly unknown[]> {
  try {
    const about: unknown = JSON.parse(entries.find(({ key }) => key === "huggingface")?.value ?? "{}");
    return new Map(
      Object.entries(valueAt(about, "info.features") ?? {}).flatMap(([column, feature]) => {
        const names = fieldOf(feature, "names") ?? valueAt(feature, "feature.names");
        return Array.isArray(names) ? [[column, names]] : [];
      }),
    );
  } catch {
    return new Map(); // the numbers remain
  }
}

function asJson(value: unknown): unknown {
  if (typeof value === "bigint") return numberAsWritten(String(value));
  if (typeof value === "number") return Number.isFinite(value) ? value : null;
  if (typeof value !== "object" || value === null) return value ?? null;
  if (value instanceof Date) return value.toJSON()?.replace("T00:00:00.000Z", "");
  if (Array.isArray(value)) return value.map(asJson);
  if (!(value instanceof Uint8Array))
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, asJson(field)]));
  try {
    // Old writers do not mark text as such.
    return UTF_8.decode(value);
  } catch {
    return value;
  }
}

export async function openParquet(blob: Seekable): Promise<Records> {
  const file = {
    byteLength: blob.size,
    slice: (start: number, end?: number) => blob.slice(start, end).arrayBuffer(),
  };
  const metadata = await parquetMetadataAsync(file).catch(damaged);
  const groups = metadata.row_groups;
  if (groups.some(({ total_byte_size: size }) => size > MAX_GROUP_MIB * 2 ** 20))
    throw dataError(
      "format",
      `The Parquet file has a row group of more than ${MAX_GROUP_MIB} MiB.`,
      "Write it again with a smaller row_group_size, or as JSONL.",
    );
  const codecs = groups.flatMap(({ columns }) => columns.map((column) => column.meta_data?.codec));
  const isBuiltIn = codecs.every((codec) => codec === "SNAPPY" || codec === "UNCOMPRESSED");
  const compressors = isBuiltIn ? {} : (await import("hyparquet-compressors")).compressors;
  const labelNames = labelNamesOf(metadata);
  const toRecord = (row: object, at: number): DataRecord => {
    const fields = asJson(row) as Record<string, unknown>;
    for (const [column, names] of labelNames) {
      // -1 marks a row without a label.
      const named = (value: unknown): unknown => (typeof value === "number" ? (names[value] ?? null) : value);
      const value = fields[column];
      if (value !== undefined) fields[column] = Array.isArray(value) ? value.map(named) : named(value);
    }
    return { at, fields };
  };
  async function* batches(): AsyncGenerator<DataRecord[]> {
    let count = 0;
    for (const { num_rows: length } of groups) {
      const range = { rowStart: count, rowEnd: count + Number(length) };
      const rows = await parquetReadObjects({ file, metadata, compressors, utf8: false, ...range }).catch(
        damaged,
      );
      while (rows.length > 0) yield rows.splice(0, BATCH_ROWS).map((row) => toRecord(row, ++count));
    }
  }
  const columns = parquetSchema(metadata).children.map(({ element }) => element.name);
  return { format: "Parquet", columns, unit: "row", warnings: [], batches: batches() };
}
