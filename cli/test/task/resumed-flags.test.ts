import assert from "node:assert/strict";
import { test } from "node:test";
import type { LocalRun } from "@dekuper/client/internal/runs";
import { argumentsToKeep, flagsToKeep } from "../../src/task/resumed-flags.ts";
import { formatRunCommand, type TaskCommandLineFlags } from "../../src/task/typed-task.ts";

const runWith = (flags: TaskCommandLineFlags, env: Record<string, string> = {}) =>
  ({
    origin: { startedIn: "/study", again: formatRunCommand(["train.py", "--storage", "x"], flags, false) },
    submitted: { spec: { env } },
  }) as LocalRun;

test("a resume keeps each typed setting that is not typed again, and no consent", () => {
  const kept = {
    cpu: "3",
    excludeOutput: ["it's *.tmp", "data/"],
    after: "prepare",
    slurm: true,
    with: ["einops>=0.8"],
    setup: ["make -C ext"],
  };
  assert.deepEqual(
    flagsToKeep(runWith({ ...kept, memory: "1Gi", trust: "anyone" }), { memory: "2Gi" }, {}),
    kept,
  );
});

test("a resume from another folder means the same inputs", () => {
  assert.deepEqual(flagsToKeep(runWith({ input: ["data", "hf://org/model"] }), {}, {}, "/study/src"), {
    input: ["./../data", "hf://org/model"],
  });
});

test("variables keep their values one by one, and secrets must be set again", () => {
  const run = runWith(
    { env: ["LR", "STEPS", "HF_TOKEN"] },
    { LR: "0.1", STEPS: "1", HF_TOKEN: "0x5ec2e7".padEnd(66, "0") },
  );
  assert.deepEqual(flagsToKeep(run, { env: ["STEPS=2"] }, { LR: "9", HF_TOKEN: "new" }), {
    env: ["LR=0.1", "HF_TOKEN"],
  });
  assert.throws(() => flagsToKeep(run, {}, {}), { code: "ENV_MISSING", hint: /HF_TOKEN/ });
});

test("a resume repeats the resumed run's arguments, with their secrets from the shell", () => {
  const shell = { MINE: "hf_NotRealNotReal0123456789abcd" };
  const args = ["--note", "it's $1", "--token", shell.MINE];
  const line = formatRunCommand(["train.py", ...args], { cpu: "2" }, false, shell);
  assert.deepEqual(argumentsToKeep("./train.py", "python3 train.py …", line, shell), args);
  assert.throws(() => argumentsToKeep("train.py", "", line, {}), { code: "ENV_MISSING", hint: /MINE/ });
  assert.deepEqual(argumentsToKeep("eval.py", "python3 train.py --note 1", line, shell), []);
});

test("a resume is refused if the run had arguments that its record cannot repeat", () => {
  for (const line of [undefined, "dekuper run train.py", "dekuper run src/train.py -- --lr 1"])
    assert.throws(() => argumentsToKeep("train.py", "python3 train.py --lr 1", line, {}), /arguments --lr 1/);
  assert.deepEqual(argumentsToKeep("train.py", "python3 train.py", undefined, {}), []);
});
