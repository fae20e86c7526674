import canonicalize from "canonicalize";
import { DekuperError } from "./errors.ts";

/** RFC 8785 canonical JSON as UTF-8 bytes. */
export function canonicalJson(value: unknown): Uint8Array {
  const text = canonicalize(value);
  if (text === undefined) throw new DekuperError("INTERNAL", "The value has no JSON form.");
  return new TextEncoder().encode(text);
}

/**
 * Like `canonicalJson`, for data that nobody hashes. It accepts text that was shortened in the middle of a surrogate pair,
 * which RFC 8785 forbids.
 */
export function messageJson(value: unknown): Uint8Array {
  return canonicalJson(parseWellFormed(JSON.stringify(value)));
}

const JSON_ESCAPE = /\\ud[89ab]\w\w\\ud[c-f]\w\w|(\\ud[89a-f][\da-f]{2})|\\\\/gi;

/** Replaces each lone surrogate with U+FFFD, as Go's parser does, so that the value can be encoded again. */
function parseWellFormed(json: string): unknown {
  return JSON.parse(json.replace(JSON_ESCAPE, (match, lone?: string) => (lone ? "\ufffd" : match)));
}

/** Parses JSON from UTF-8 bytes. Throws `MESSAGE_INVALID` if they are not valid. */
export function parseJson(bytes: Uint8Array, what: string): unknown {
  try {
    return parseWellFormed(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch (cause) {
    throw new DekuperError("MESSAGE_INVALID", `The ${what} is not JSON in UTF-8.`, { cause });
  }
}

/** Parses JSON without checking its shape. Returns undefined if the text is not JSON. */
export function tryParseJson<Value>(text: string): Value | undefined {
  try {
    return JSON.parse(text) as Value;
  } catch {
    return undefined;
  }
}

/**
 * Formats a value as indented JSON. Bigints, such as amounts, become decimal strings, because JSON numbers would lose
 * precision.
 */
export function toJson(value: unknown): string {
  const plain = (_: string, inner: unknown) =>
    typeof inner === "bigint" ? inner.toString() : inner instanceof Map ? Object.fromEntries(inner) : inner;
  return JSON.stringify(value, plain, 2);
}
