/** Reads Parquet, one row group at a time. */
import { isDekuperError } from "@dekuper/protocol";
import {
  type ColumnData,
  type FileMetaData,
  parquetMetadataAsync,
  parquetRead,
  parquetSchema,
} from "hyparquet";
import { type DataRecord, fieldOf, type Records, valueAt } from "../fields.ts";
import { counted, dataError, excerpt } from "../problems.ts";
import type { Seekable } from "./lines.ts";
import { type Convert, converterOf, durationConvertersOf, withBareIntegers } from "./parquet-values.ts";

/** A row group is decoded as a whole. A dictionary makes any number of values small, so they are counted too. */
const MAX_GROUP_MIB = 1_024;
const MAX_GROUP_VALUES = 50_000_000;
const BATCH_ROWS = 1_000;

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

function requireSmallGroups({ row_groups: groups }: FileMetaData): void {
  for (const { total_byte_size: size, columns } of groups) {
    const values = columns.reduce((sum, column) => sum + Number(column.meta_data?.num_values ?? 0), 0);
    if (size <= MAX_GROUP_MIB * 2 ** 20 && values <= MAX_GROUP_VALUES) continue;
    const limit = values > MAX_GROUP_VALUES ? counted(MAX_GROUP_VALUES, "value") : `${MAX_GROUP_MIB} MiB`;
    throw dataError(
      "format",
      `The Parquet file has a row group of more than ${limit}.`,
      "Write it again with a smaller row_group_size, or as JSONL.",
    );
  }
}

function convertersOf(metadata: FileMetaData): (readonly [string, Convert])[] {
  const [labelNames, durations] = [labelNamesOf(metadata), durationConvertersOf(metadata)];
  return parquetSchema(metadata).children.map((column, at) => {
    const { name } = column.element;
    const [convert, names] = [durations.get(at) ?? converterOf(column), labelNames.get(name)];
    if (names === undefined) return [name, convert];
    // -1 marks a row without a label.
    const named: Convert = (value) =>
      Array.isArray(value) ? value.map(named) : typeof value === "number" ? (names[value] ?? null) : value;
    return [name, (value) => named(convert(value))];
  });
}

function* valuesIn(pages: readonly ColumnData[]): Generator<unknown> {
  for (const { columnData } of pages) yield* columnData;
}

export async function openParquet(blob: Seekable): Promise<Records> {
  const file = {
    byteLength: blob.size,
    slice: (start: number, end?: number) => blob.slice(start, end).arrayBuffer(),
  };
  const stored = await parquetMetadataAsync(file).catch(damaged);
  requireSmallGroups(stored);
  const groups = stored.row_groups;
  const codecs = groups.flatMap(({ columns }) => columns.map((column) => column.meta_data?.codec));
  const isBuiltIn = codecs.every((codec) => codec === "SNAPPY" || codec === "UNCOMPRESSED");
  const compressors = isBuiltIn ? {} : (await import("hyparquet-compressors")).compressors;
  const converters = convertersOf(stored);
  const metadata = { ...stored, schema: withBareIntegers(stored.schema) };
  async function* batches(): AsyncGenerator<DataRecord[]> {
    let at = 0;
    for (const { num_rows: length } of groups) {
      // The group stays in columns, which take a fraction of the memory of its rows.
      const pages: ColumnData[] = [];
      const range = { rowStart: at, rowEnd: at + Number(length) };
      const onChunk = (page: ColumnData): void => void pages.push(page);
      await parquetRead({ file, metadata, compressors, utf8: false, onChunk, ...range }).catch(damaged);
      const columns = converters.map(([name, convert]) => {
        const values = valuesIn(pages.filter(({ columnName }) => columnName === name));
        return () => [name, convert(values.next().value)] as const;
      });
      while (at < range.rowEnd)
        yield Array.from({ length: Math.min(BATCH_ROWS, range.rowEnd - at) }, () => ({
          at: ++at,
          fields: Object.fromEntries(columns.map((next) => next())),
        }));
    }
  }
  const columns = converters.map(([name]) => name);
  return { format: "Parquet", columns, unit: "row", warnings: [], batches: batches() };
}
