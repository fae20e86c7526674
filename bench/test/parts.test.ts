import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { figuresByBench, selectParts } from "../parts.ts";

const namesOf = (...names: string[]) => selectParts(names).map(({ name }) => name);

test("the name of a bench selects all its parts, and that of a part only the part", () => {
  assert.deepEqual(namesOf("across"), [
    "across/link",
    "across/training",
    "across/recovery",
    "across/rollouts",
  ]);
  assert.deepEqual(namesOf("training/shared", "latency"), ["training/shared", "latency"]);
  assert.deepEqual(namesOf("across/link", "across"), namesOf("across"));
});

test("without a name, all benches run", () => {
  assert.deepEqual(
    namesOf(),
    namesOf(
      "start",
      "latency",
      "loop",
      "app",
      "gas",
      "chain",
      "lab",
      "scale",
      "training",
      "data",
      "tune",
      "nat",
      "across",
      "long",
      "large",
      "checkpoints",
    ),
  );
});

test("the JSON of one bench has the keys of all its parts, and that of several has their names", () => {
  const across = [
    ["across/link", { link: 1, claims: 2 }],
    ["across/recovery", { recovery: 3 }],
  ] as const;
  assert.deepEqual(figuresByBench(across), { link: 1, claims: 2, recovery: 3 });
  assert.deepEqual(figuresByBench([...across, ["gas", { life: 4 }]]), {
    across: { link: 1, claims: 2, recovery: 3 },
    gas: { life: 4 },
  });
});

test("two parts can give figures of one group", () => {
  const parts = [
    ["large/losses", { sync: { lossRatio: 1, losses: [2] } }],
    ["large/stall", { sync: { stallRatio: 3 } }],
  ] as const;
  assert.deepEqual(figuresByBench(parts), { sync: { lossRatio: 1, losses: [2], stallRatio: 3 } });
});

for (const [args, message] of [
  [["gas", "across/lin"], /^There is no bench across\/lin\. There are .*across, across\/link/],
  [["latency", "--runs", "0"], /^--runs: got 0, expected a whole number above 0\./],
  [["training", "--rounds", "1"], /^--rounds: got 1, expected a whole number above 1\./],
  [["--quick"], /^Unknown option '--quick'/],
] as const)
  test(`bench ${args.join(" ")} says what is wrong before it measures anything`, () => {
    const main = fileURLToPath(new URL("../main.ts", import.meta.url));
    const { status, stdout, stderr } = spawnSync(process.execPath, [main, ...args], { encoding: "utf8" });
    assert.match(stderr, message);
    assert.deepEqual({ status, stdout }, { status: 2, stdout: "" });
  });
