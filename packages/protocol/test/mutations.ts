/** Inputs for fuzz tests: valid JSON for a schema, and small edits of JSON and of bytes. */
import * as fc from "fast-check";
import type { z } from "zod";

const hex = (bytes: number): string => "ab".repeat(bytes);

/** Values at the limits of the protocol's types, and values that JavaScript or a terminal treats specially. */
const SCALARS: readonly unknown[] = [
  ...[null, true, false, -1, 0, 0.5, 1, 2, 8, 60, 511, 1024, 65_536, 2 ** 23, 2 ** 32, 2 ** 53 - 1, 1e300],
  ...["", "0", "1", "-1", "9".repeat(78), "a", "A", "AAAA", "..", "a/b", "example.org", "example.org:443"],
  ...["__proto__", "constructor", "\0", "\u001b[2J", "\u009b2J", "\ud800", '"]\\', "😀".repeat(300)],
  ...["https://example.org/a", `sha256:${hex(32)}`, `example.org/a@sha256:${hex(32)}`, hex(16), hex(32)],
  ...[0, 8, 16, 20, 32, 64, 65].map((bytes) => `0x${hex(bytes)}`),
];

/** Generates JSON whose fields each fit the schema. Rules that span several fields hold only by chance. */
export function jsonFor(schema: z.core.$ZodType): fc.Arbitrary<unknown> {
  const { def } = (schema as z.core.$ZodTypes)._zod;
  switch (def.type) {
    case "object":
      return fc.record(
        Object.fromEntries(Object.entries(def.shape).map(([name, field]) => [name, jsonFor(field)])),
      );
    case "array":
      return fc.array(jsonFor(def.element), { maxLength: 2 });
    case "tuple":
      return fc.tuple(...def.items.map(jsonFor));
    case "record":
      return fc.dictionary(jsonFor(def.keyType).map(String), jsonFor(def.valueType), { maxKeys: 2 });
    case "union":
      return fc.oneof(...def.options.map(jsonFor));
    case "optional":
      return fc.oneof(fc.constant(undefined), jsonFor(def.innerType));
    case "pipe":
      return jsonFor(def.in);
    case "enum":
      return fc.constantFrom(...Object.values(def.entries));
    case "literal":
      return fc.constantFrom(...def.values);
    default: {
      if ("innerType" in def) return jsonFor(def.innerType);
      const valid = SCALARS.filter((value) => (schema as z.ZodType).safeParse(value).success);
      return fc.constantFrom(...(valid.length > 0 ? valid : SCALARS));
    }
  }
}

const position = fc.noBias(fc.nat(2 ** 20));

export interface JsonEdit {
  readonly kind: "set" | "delete" | "rename" | "copy" | "repeat" | "nudge";
  readonly at: number;
  readonly from: number;
  readonly value: unknown;
}

export const jsonEdits: fc.Arbitrary<JsonEdit[]> = fc.array(
  fc.record({
    kind: fc.constantFrom("set", "set", "delete", "rename", "copy", "repeat", "nudge"),
    at: position,
    from: position,
    value: fc.constantFrom(...SCALARS, [], {}, [[]], [null], { toString: 0 }),
  }),
  { maxLength: 2 },
);

/** Returns the UTF-8 of a value's JSON after the edits, each of which changes one field or item at any depth. */
export function editJson(json: unknown, edits: readonly JsonEdit[]): Uint8Array {
  const top = JSON.parse(JSON.stringify({ json }));
  for (const { kind, at, from, value } of edits) {
    const fields = fieldsOf(top);
    const [target, source] = [fields[at % fields.length], fields[from % fields.length]];
    if (target === undefined || source === undefined) break;
    const { parent, name, current } = target;
    const set = (key: string, next: unknown): unknown =>
      Object.defineProperty(parent, key, {
        value: structuredClone(next),
        enumerable: true,
        configurable: true,
      });
    if (kind === "delete" || kind === "rename") Reflect.deleteProperty(parent, name);
    if (kind === "rename" && typeof value === "string" && !Array.isArray(parent)) set(value, current);
    if (kind === "set") set(name, value);
    if (kind === "copy") set(name, source.current);
    if (kind === "nudge") set(name, nudged(current, from));
    if (kind === "repeat" && Array.isArray(parent)) set(String(parent.length), current);
  }
  return new TextEncoder().encode(JSON.stringify(top.json));
}

function fieldsOf(parent: unknown): { parent: object; name: string; current: unknown }[] {
  if (typeof parent !== "object" || parent === null) return [];
  return Object.entries(parent).flatMap(([name, current]) => [
    { parent, name, current },
    ...fieldsOf(current),
  ]);
}

/** Returns a similar value of the same type, which most schemas still accept. */
function nudged(value: unknown, choice: number): unknown {
  if (typeof value === "number") return value + (choice % 2 === 0 ? 1 : -1);
  if (typeof value === "string") return [...value].toSpliced(choice % value.length, 1, "1").join("");
  return Array.isArray(value) ? value.slice(1) : value;
}

export interface ByteEdit {
  readonly at: number;
  readonly bytes: readonly number[];
  /** By default, `bytes` overwrite as many others. */
  readonly removed: number | undefined;
}

export const byteEdits: fc.Arbitrary<ByteEdit[]> = fc.array(
  fc.record({
    at: position,
    bytes: fc.array(fc.oneof(fc.nat(255), fc.constantFrom(0, 255, ...Buffer.from('"\\[]{},:0'))), {
      maxLength: 4,
    }),
    removed: fc.constantFrom(undefined, undefined, undefined, 0, 1, 2 ** 30),
  }),
  { maxLength: 2 },
);

export function editBytes(original: Uint8Array, edits: readonly ByteEdit[]): Uint8Array {
  return edits.reduce((whole, { at, bytes, removed = bytes.length }) => {
    const start = at % (whole.length + 1);
    const pieces = [whole.subarray(0, start), Uint8Array.from(bytes), whole.subarray(start + removed)];
    return new Uint8Array(Buffer.concat(pieces));
  }, original);
}
