/** Writes Parquet's values as the programs that made them show them. Dates, times and decimals are stored as integers. */
import type { FileMetaData, SchemaElement, SchemaTree } from "hyparquet";
import { numberAsWritten } from "../fields.ts";

export type Convert = (value: unknown) => unknown;

const UTF_8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const DECIMALS = { MILLIS: 3, MICROS: 6, NANOS: 9 } as const;
const ARROW_DURATION = 18;

/** Divides a count of small units into whole ones, rounded down, and the digits after the point. */
function divided(count: bigint, decimals: number): [bigint, string] {
  const unit = 10n ** BigInt(decimals);
  const rest = ((count % unit) + unit) % unit;
  return [(count - rest) / unit, decimals > 0 ? `.${String(rest).padStart(decimals, "0")}` : ""];
}

const trimmed = (fraction: string): string => fraction.replace(/\.?0*$/, "");

function clockText(count: bigint, decimals: number): string {
  if (count < 0n) return `-${clockText(-count, decimals)}`;
  const [seconds, fraction] = divided(count, decimals);
  const parts = [seconds / 3_600n, (seconds / 60n) % 60n, seconds % 60n];
  return parts.map((part) => String(part).padStart(2, "0")).join(":") + trimmed(fraction);
}

function timestampText(count: bigint, decimals: number, isUtc: boolean): string {
  const [seconds, fraction] = divided(count, decimals);
  const iso: string | null = new Date(Number(seconds) * 1_000).toJSON();
  if (iso === null) return String(count);
  const text = iso.slice(0, -5).replace("T", " ") + trimmed(fraction);
  return isUtc ? `${text}Z` : text.replace(/ 00:00:00$/, "");
}

function decimalOf(value: unknown, scale: number): unknown {
  const count =
    value instanceof Uint8Array
      ? BigInt.asIntN(
          8 * value.length,
          value.reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n),
        )
      : BigInt(value as number);
  return numberAsWritten((count < 0n ? "-" : "") + divided(count < 0n ? -count : count, scale).join(""));
}

/** Returns the shortest number that a narrow float stores as `value`. */
function shortest(value: number, round: (value: number) => number): number {
  for (let digits = 1; digits < 10; digits++) {
    const short = Number(value.toPrecision(digits));
    if (round(short) === value) return short;
  }
  return value;
}

function roundToHalf(value: number): number {
  const step = 2 ** (Math.max(Math.floor(Math.log2(Math.abs(value))), -14) - 10);
  return Math.round(value / step) * step;
}

/** Returns how to convert the integers of a type that hyparquet would round, or leave as they are. */
function integerConverterOf({
  converted_type: old,
  logical_type: type,
  scale,
}: SchemaElement): Convert | undefined {
  if (type?.type === "DECIMAL") return (value) => decimalOf(value, type.scale);
  if (old === "DECIMAL") return (value) => decimalOf(value, scale ?? 0);
  const [kind, unit] = type && "unit" in type ? [type.type, type.unit] : (old?.split("_") ?? []);
  const decimals = DECIMALS[unit as keyof typeof DECIMALS];
  const isUtc = !type || ("isAdjustedToUTC" in type && type.isAdjustedToUTC);
  if (kind === "TIME") return (value) => clockText(BigInt(value as number), decimals);
  return kind === "TIMESTAMP" ? (value) => timestampText(value as bigint, decimals, isUtc) : undefined;
}

/** With this schema, hyparquet gives the integers that `converterOf` expects. */
export const withBareIntegers = (schema: readonly SchemaElement[]): SchemaElement[] =>
  schema.map((element) => {
    const { converted_type: _, logical_type: __, ...bare } = element;
    return integerConverterOf(element) ? bare : element;
  });

function asJson(value: unknown): unknown {
  if (typeof value === "bigint") return numberAsWritten(String(value));
  if (typeof value === "number") return Number.isFinite(value) ? value : null;
  if (typeof value !== "object" || value === null) return value ?? null;
  if (value instanceof Date) return Number.isNaN(+value) ? null : timestampText(BigInt(+value), 3, false);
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

function leafConverterOf(element: SchemaElement): Convert {
  const round =
    element.type === "FLOAT" ? Math.fround : element.logical_type?.type === "FLOAT16" && roundToHalf;
  return round
    ? (value) => asJson(shortest(value as number, round))
    : (integerConverterOf(element) ?? asJson);
}

/** Also converts each item of a list, and leaves missing values. */
function eachOf(convert: Convert): Convert {
  const each: Convert = (value) =>
    value === null || value === undefined ? null : Array.isArray(value) ? value.map(each) : convert(value);
  return each;
}

/** Returns what turns a column's value into JSON. */
export function converterOf({ element, children }: SchemaTree): Convert {
  const [repeated] = children;
  if (repeated === undefined) return eachOf(leafConverterOf(element));
  const [first, second] = repeated.children;
  const kind = element.converted_type ?? element.logical_type?.type;
  if (kind === "LIST") return converterOf(first && !second ? first : repeated);
  const ofValues = kind === "MAP" && second ? converterOf(second) : undefined;
  const ofFields = new Map(children.map((child) => [child.element.name, converterOf(child)]));
  if (kind === "VARIANT") return asJson;
  return eachOf((value) =>
    Object.fromEntries(
      Object.entries(value as object).map(([key, field]) => [
        key,
        (ofValues ?? ofFields.get(key) ?? asJson)(field),
      ]),
    ),
  );
}

/** Parquet has no type for durations. Only the Arrow schema in the metadata, a FlatBuffer, marks them. */
export function durationConvertersOf({
  key_value_metadata: entries = [],
}: FileMetaData): Map<number, Convert> {
  const converters = new Map<number, Convert>();
  try {
    const text = atob(entries.find(({ key }) => key === "ARROW:schema")?.value ?? "");
    const view = new DataView(Uint8Array.from(text, (byte) => byte.charCodeAt(0)).buffer);
    const follow = (at: number): number => at + view.getUint32(at, true);
    /** Returns 0 for a field that has its default. */
    const fieldAt = (table: number, index: number): number => {
      const offsets = table - view.getInt32(table, true);
      const offset =
        4 + 2 * index < view.getUint16(offsets, true) && view.getUint16(offsets + 4 + 2 * index, true);
      return offset ? table + offset : 0;
    };
    // The indexes are those of Message.header, Schema.fields, Field.type_type, Field.type and Duration.unit.
    const fields = follow(fieldAt(follow(fieldAt(follow(8), 2)), 1));
    for (let column = 0; column < view.getUint32(fields, true); column++) {
      const field = follow(fields + 4 + 4 * column);
      if (view.getUint8(fieldAt(field, 2)) !== ARROW_DURATION) continue;
      const unit = fieldAt(follow(fieldAt(field, 3)), 0);
      const decimals = 3 * (unit ? view.getUint16(unit, true) : 1);
      converters.set(
        column,
        eachOf((value) => clockText(BigInt(value as number), decimals)),
      );
    }
  } catch {
    // Without that schema, they are plain numbers to every reader.
  }
  return converters;
}
