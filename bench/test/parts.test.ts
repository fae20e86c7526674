import assert from "node:assert/strict";
import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { selectParts } from "../parts.ts";

const namesOf = (...names: string[]) => selectParts(names).map(({ name }) => name);
const main = fileURLToPath(new URL("../main.ts", import.meta.url));
const bench = (args: readonly string[]): SpawnSyncReturns<string> =>
  spawnSync(process.execPath, [main, ...args], { encoding: "utf8" });

test("the name of a bench selects all its parts, and that of a part only the part", () => {
  assert.deepEqual(namesOf("across"), ["across/link", "across/rollouts"]);
  assert.deepEqual(namesOf("peers/slurm"), ["peers/slurm/jobs", "peers/slurm/day"]);
  assert.deepEqual(namesOf("training/reserved", "latency"), ["training/reserved", "latency"]);
  assert.deepEqual(namesOf("across/link", "across"), namesOf("across"));
});

test("bench --help lists every part within 80 columns, and measures nothing", () => {
  const { status, stdout } = bench(["--help"]);
  const lines = stdout.trimEnd().split("\n");
  assert.equal(status, 0);
  assert.deepEqual(
    lines.slice(lines.indexOf("Parts:") + 1).map((line) => line.trim()),
    namesOf(),
  );
  assert.ok(lines.every(({ length }) => length <= 80));
});

for (const [args, message] of [
  [["gas", "across/lin"], /^There is no bench across\/lin\. There are .*across, across\/link/],
  [["latency", "--runs", "0"], /^--runs: got 0, expected a whole number above 0\./],
  [["training", "--rounds", "1"], /^--rounds: got 1, expected a whole number above 1\./],
  [["--quick"], /^Unknown option '--quick'/],
] as const)
  test(`bench ${args.join(" ")} says what is wrong before it measures anything`, () => {
    const { status, stdout, stderr } = bench(args);
    assert.match(stderr, message);
    assert.deepEqual({ status, stdout }, { status: 2, stdout: "" });
  });
