/**
 * Versioned JSON records for the client's local state. Different releases may use the same records, so none may destroy
 * what another wrote. Older records are migrated when read, unknown fields survive a rewrite, and a record with a newer
 * version is never overwritten.
 */

import { DekuperError, isDekuperError, tryParseJson } from "@dekuper/protocol";

type Fields = Record<string, unknown>;
type JsonType = "string" | "number" | "boolean" | "object" | "array";

/**
 * The format of one kind of stored JSON record. Adding a field needs no new version: older readers ignore it, and preserve
 * it when they rewrite the record. Raise the version only if an older reader would do harm with the new record.
 */
export interface RecordFormat<Value> {
  /** What error messages call the record, such as `run record`. */
  readonly name: string;
  /** The current version. A stored record without a `version` field has version 1. */
  readonly version: number;
  /** Migrations from older versions, keyed by the version that each one produces. */
  readonly migrations?: Readonly<Record<number, (record: Fields) => Fields>>;
  /** The type of each known field. `?` marks an optional field. */
  readonly fields: { readonly [Name in keyof Value]-?: JsonType | `${JsonType}?` };
}

/** A record's fields in the current version, and the version in which it is stored. */
interface MigratedRecord {
  readonly fields: Fields;
  readonly storedVersion: number;
}

/**
 * Decodes a record of the current or an older version, preserving unknown fields.
 * @param path where the record is stored, for error messages
 * @throws `VERSION_UNSUPPORTED`, `STATE_DAMAGED`
 */
export function decodeRecord<Value>(format: RecordFormat<Value>, text: string, path?: string): Value {
  return parseAndMigrate(format, text, path).fields as Value;
}

/**
 * Encodes a record to replace `stored`, preserving any unknown fields in `stored`.
 * @returns the text and, if `stored` is older or damaged, a name under which to back it up first, such as `v1` or
 * `damaged`
 * @throws `VERSION_UNSUPPORTED` if `stored` must not be replaced
 */
export function encodeRecord<Value>(
  format: RecordFormat<Value>,
  value: Value,
  stored?: string,
  path?: string,
): { readonly text: string; readonly backup?: string } {
  const { version } = format;
  const textWith = (unknown: Fields) =>
    JSON.stringify({ version, ...unknown, ...value }, (_, inner) =>
      typeof inner === "bigint" ? inner.toString() : inner,
    );
  if (stored === undefined) return { text: textWith({}) };
  try {
    const { fields, storedVersion } = parseAndMigrate(format, stored, path);
    const unknown = Object.entries(fields).filter(([name]) => !Object.hasOwn(format.fields, name));
    const text = textWith(Object.fromEntries(unknown));
    return storedVersion === version ? { text } : { text, backup: `v${storedVersion}` };
  } catch (error) {
    if (!isDekuperError(error, "STATE_DAMAGED")) throw error;
    return { text: textWith({}), backup: "damaged" };
  }
}

/** Tells whether an error says that a record is damaged or has a version that this release cannot read. */
export function isUnreadableRecord(error: unknown): error is DekuperError {
  return isDekuperError(error, "STATE_DAMAGED") || isDekuperError(error, "VERSION_UNSUPPORTED");
}

function parseAndMigrate<Value>(
  format: RecordFormat<Value>,
  text: string,
  path: string | undefined,
): MigratedRecord {
  const record = tryParseJson<Fields>(text);
  if (record === undefined || typeOf(record) !== "object")
    throw damagedRecordError(format, path, "it is not a JSON object");
  let { version: storedVersion = 1, ...fields } = record;
  if (typeof storedVersion !== "number" || !Number.isInteger(storedVersion) || storedVersion < 1)
    throw damagedRecordError(format, path, "its version is not a number from 1 on");
  if (storedVersion > format.version)
    throw newerRecordError(
      format,
      path,
      `it has version ${storedVersion}, and this one reads up to ${format.version}`,
    );
  for (let next = storedVersion + 1; next <= format.version; next++) {
    const step = format.migrations?.[next];
    if (step !== undefined) fields = step(fields);
    else if (record.version === undefined) throw damagedRecordError(format, path, "it has no version");
    else throw olderRecordError(format, path, storedVersion);
  }
  for (const [name, type] of Object.entries<string>(format.fields)) {
    const found = typeOf(fields[name]);
    if (type === found || type === `${found}?` || (found === "undefined" && type.endsWith("?"))) continue;
    throw damagedRecordError(
      format,
      path,
      `${name} is ${found === "undefined" ? "missing" : "of the wrong type"}`,
    );
  }
  return { fields, storedVersion };
}

function typeOf(value: unknown): string {
  return Array.isArray(value) ? "array" : value === null ? "null" : typeof value;
}

type NamedFormat = Pick<RecordFormat<unknown>, "name">;

const titleOf = ({ name }: NamedFormat, path: string | undefined): string =>
  path === undefined ? name : `${name} ${path}`;

/** Creates the error for a corrupt record. `why` is a clause, such as `leases is missing`. */
export function damagedRecordError(format: NamedFormat, path: string | undefined, why: string): DekuperError {
  return new DekuperError("STATE_DAMAGED", `The ${titleOf(format, path)} is damaged: ${why}.`, {
    details: { path },
  });
}

/** Creates the error for a record from a newer release. `why` is a clause that says what this release does not understand. */
export function newerRecordError(format: NamedFormat, path: string | undefined, why: string): DekuperError {
  return new DekuperError(
    "VERSION_UNSUPPORTED",
    `A newer Dekuper wrote the ${titleOf(format, path)}: ${why}.`,
    {
      details: { path, upgrade: "this" },
      hint: "Upgrade Dekuper here. The record stays as it is, and you can still list and stop runs.",
    },
  );
}

function olderRecordError(format: NamedFormat, path: string | undefined, version: number): DekuperError {
  return new DekuperError(
    "VERSION_UNSUPPORTED",
    `A Dekuper from before release 0.1.0 wrote the ${titleOf(format, path)}: version ${version} cannot be migrated.`,
    { details: { path }, hint: "Finish its run with the program that wrote it. Then move the record away." },
  );
}
