/** A snapshot lists what a release offers to programs, one fact in each line. Later versions may only add facts. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Release } from "./releases.ts";

const fileOf = ({ version }: Release, name: string): string =>
  join(import.meta.dirname, "snapshots", version, `${name}.txt`);

export function writeSnapshot(release: Release, name: string, facts: Iterable<string>): void {
  const file = fileOf(release, name);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${[...new Set(facts)].sort().join("\n")}\n`);
}

/** Fails with the facts of the release's snapshot that are not offered. */
export function assertOffers(release: Release, name: string, offered: Iterable<string>): void {
  const promised = readFileSync(fileOf(release, name), "utf8").trimEnd().split("\n");
  const missing = missingFacts(promised, offered);
  assert.ok(
    missing.length === 0,
    `Release ${release.version} has what is missing now:\n${missing.join("\n")}`,
  );
}

/** A fact such as `.paid = string` also keeps the promise `.paid`, which has no type. */
export function missingFacts(promised: readonly string[], offered: Iterable<string>): string[] {
  const facts = new Set([...offered].flatMap((fact) => [fact, fact.replace(/ = \w+$/, "")]));
  return promised.filter((fact) => !facts.has(fact));
}

/** Lists the paths in a JSON value with their types, such as `.files[].size = number`. `null` promises no type. */
export function keysOf(value: unknown, path = ""): string[] {
  const name = path || ".";
  if (value === null) return [name];
  if (Array.isArray(value)) return [`${name} = array`, ...value.flatMap((item) => keysOf(item, `${path}[]`))];
  const members = typeof value === "object" ? Object.entries(value) : [];
  return [
    `${name} = ${typeof value}`,
    ...members.flatMap(([key, member]) => keysOf(member, `${path}.${key}`)),
  ];
}
