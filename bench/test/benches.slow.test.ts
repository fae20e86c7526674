import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

type Figures = Record<string, Record<string, number>>;

/** Runs a bench on a real market. The tests check what it reports, never how fast something was. */
async function bench(part: string, ...args: string[]): Promise<Figures> {
  const main = fileURLToPath(new URL("../main.ts", import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [main, part, ...args, "--json"]);
  return JSON.parse(stdout)[part];
}

function assertMeasured(figures: Record<string, number> | undefined, keys: readonly string[]): void {
  for (const key of keys) assert.ok((figures?.[key] ?? 0) > 0, `${key} in ${JSON.stringify(figures)}`);
}

test("loop/edit times a run on a kept machine, and counts what one changed line sends", async () => {
  const { again } = await bench("loop/edit", "--runs", "1");
  assertMeasured(again, ["oursMs", "ratio"]);
  assert.ok((again?.sentShare ?? 1) < 0.01);
});

test("peers/slurm replays a lab's day on both, and finds every job's start", async () => {
  const { seconds, waits } = await bench("peers/slurm/day", "--runs", "12");
  assertMeasured(seconds, ["0", "1"]);
  assert.equal(
    Object.values(waits ?? {})
      .flat()
      .filter((wait) => Number.isFinite(wait) && wait >= 0).length,
    24,
  );
});

test("lab/chain weighs two idle hours of a lab's chain, and restores them", async () => {
  const { day, writes } = await bench("lab/chain", "--rounds", "2");
  assertMeasured(writes, ["newMb", "agedMb"]);
  assertMeasured(day, ["diskMb", "backupMb", "restoreSeconds"]);
});
