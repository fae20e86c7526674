import assert from "node:assert/strict";
import { JSON_KEYS, wordsOf } from "./documented-names.ts";

/** Lists the paths in a JSON value that have only these keys, such as `.offers[].gpu`. */
function pathsIn(value: unknown, keys: readonly string[], path = ""): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => pathsIn(item, keys, `${path}[]`));
  return Object.entries(typeof value === "object" ? (value ?? {}) : {})
    .filter(([key]) => keys.includes(key))
    .flatMap(([key, member]) => [`${path}.${key}`, ...pathsIn(member, keys, `${path}.${key}`)]);
}

/** Fails if the checkout's answer lacks a documented key that a release's answer to the same command has. */
export function assertKeepsKeys(command: keyof typeof JSON_KEYS, released: unknown, current: unknown): void {
  const keys = wordsOf(JSON_KEYS[command]);
  const [promised, present] = [pathsIn(released, keys), pathsIn(current, keys)];
  assert.notEqual(promised.length, 0);
  assert.deepEqual(
    promised.filter((path) => !present.includes(path)),
    [],
    `missing in the JSON of ${command}`,
  );
}
