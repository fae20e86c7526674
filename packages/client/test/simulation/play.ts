import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Report, Request } from "./main.ts";

/** A process keeps some memory of each history, so it plays only this many. */
export const BATCH = 1_000;
const LAST_LINES = 40;

/** Plays histories until one fails. They take over the clock, so they get a process of their own. */
export async function play(request: Request): Promise<Report> {
  const args = [join(import.meta.dirname, "main.ts"), JSON.stringify(request)];
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 26 });
  return JSON.parse(stdout);
}

export function requireKept(
  { seed, lines, violation }: Report,
  isManaged = false,
  file = "simulation",
): void {
  if (violation === undefined) return;
  const replay = `${isManaged ? "MANAGED=1 " : ""}SEEDS=${seed} node --test packages/client/test/simulation/${file}.test.ts`;
  const words = [`Seed ${seed} breaks "${violation.invariant}".`, ...lines.slice(-LAST_LINES)];
  assert.fail([...words, `Replay it with: ${replay}`].join("\n"));
}

export async function playAll(first: number, last: number, isManaged = false): Promise<Report[]> {
  const reports: Report[] = [];
  for (let from = first; from <= last; from += BATCH) {
    const report = await play({ first: from, last: Math.min(last, from + BATCH - 1), isManaged });
    if (first === last) console.log(report.lines.join("\n"));
    requireKept(report, isManaged);
    reports.push(report);
  }
  return reports;
}
