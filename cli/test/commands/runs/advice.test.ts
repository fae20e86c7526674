import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Remedy } from "@dekuper/client/internal/remedies";
import {
  anyPackage,
  DekuperError,
  inTaskFile,
  msg,
  option,
  plainText,
  refusalMessage,
  setting,
  subject,
} from "@dekuper/protocol";
import { type Rerun, renderAdvice } from "../../../src/commands/runs/advice.ts";
import { typedFactsOf } from "../../../src/commands/runs/explain-end.ts";
import { callerOf, renderErrorForCaller, renderForCaller } from "../../../src/output/caller-messages.ts";

const COMMAND = callerOf({}, {});
const NO_FILE = { ...COMMAND, hasFile: false };
const PYTHON = callerOf({ DEKUPER_CALLER: "python" }, {});

const RERUN: Rerun = { again: "dekuper run", folder: "/a", project: "/a", file: undefined, isPython: false };

describe("a remedy on the command line", () => {
  const change = (remedy: Omit<Remedy, "cause">, how: Partial<Rerun> = {}): string =>
    renderAdvice({ cause: "", ...remedy }, { ...RERUN, ...how }).change;

  it("names its setting as a field, a flag or an argument", () => {
    const memory = { setting: { name: "memory", value: "2Gi" } } as const;
    assert.equal(change(memory, { file: "task.yaml" }), "set `resources.memory` to 2Gi in task.yaml");
    for (const how of [{}, { file: "task.yaml", again: "dekuper run task.yaml --memory 1Gi" }])
      assert.equal(change(memory, how), "give `--memory 2Gi`");
    assert.equal(change(memory, { isPython: true }), 'give `memory="2Gi"`');
    const login = { step: "export HF_TOKEN", setting: { name: "env", value: "HF_TOKEN" } } as const;
    assert.equal(change(login), "export HF_TOKEN, and give `--env HF_TOKEN`");
    assert.match(change(login, { isPython: true }), /`env=\{"HF_TOKEN": os\.environ/);
    assert.equal(change({ setting: { name: "network", value: "*" } }), "give `--allow-host '*'`");
  });

  it("words a step for a shell or for Python, and sends a field without a flag to the task file", () => {
    const step = msg`use ${setting("network", "`network`", ["HOST"])} or ${anyPackage()}`;
    assert.equal(change({ step }, { file: "a.yaml" }), "use `--allow-host HOST` or `--with PACKAGE`");
    assert.equal(
      change({ step }, { isPython: true }),
      'use `allow_host="HOST"` or `with_packages=["PACKAGE"]`',
    );
    const field = { path: "resources.shm", value: "2Gi" };
    assert.equal(change({ field }, { file: "a.yaml" }), "set `resources.shm` to 2Gi in a.yaml");
  });

  it("knows what the user has typed, apart from the program's own arguments", () => {
    const typed = (words: string) => typedFactsOf({ ...RERUN, again: `dekuper run ${words}` });
    const { hadSetting, setupFlags, typedCommand } = typed("--with timm -- python a.py --with cv2 --apt");
    assert.deepEqual(
      ["timm", "cv2"].map((value) => hadSetting({ name: "with", value })),
      [true, false],
    );
    assert.deepEqual([setupFlags, typedCommand], [["--with"], "python a.py --with cv2 --apt"]);
    for (const words of ["a.py -- fit x", "task.yaml"]) assert.equal(typed(words).typedCommand, "");
  });
});

describe("a message that names a field", () => {
  it("names the flag if the task has no file, and the argument in Python", () => {
    for (const [text, flag, argument] of [
      [
        msg`Raise ${setting("storage", "`storage` below `resources` in the task file")}.`,
        "Raise `--storage`.",
        "Raise `storage=`.",
      ],
      [msg`Write ${setting("cpu", "`cpu: 16`", ["16"])}.`, "Write `--cpu 16`.", "Write `cpu=16`."],
      [
        msg`Add ${setting("network", "them to `network`", ["wandb", "*.a.org"])}.`,
        "Add `--allow-host wandb --allow-host '*.a.org'`.",
        'Add `allow_host=["wandb", "*.a.org"]`.',
      ],
    ] as const)
      assert.deepEqual(
        [COMMAND, NO_FILE, PYTHON].map((caller) => renderForCaller(caller, text)),
        [plainText(text), flag, argument],
      );
    assert.equal(
      renderForCaller(NO_FILE, msg`Write ${inTaskFile("`project: a`")}.`),
      "Write `project: a`. `--save FILE` writes a task file.",
    );
  });

  it("gives a size that no machine has in the unit that the user typed", () => {
    const message = refusalMessage({ reason: "memory", needs: "65536 MiB", has: "11900 MiB" });
    assert.equal(plainText(message), "needs 64Gi of memory, its largest machine has 11.6Gi");
    assert.match(renderForCaller({ ...COMMAND, typed: { memory: "64G" } }, message), /^needs 64G of/);
  });

  it("leaves a user's text alone, even if it looks like a setting", () => {
    const path = "my `cpu` --to plots";
    assert.equal(
      renderForCaller(PYTHON, msg`${path} is full. Give ${option("to")}.`),
      `${path} is full. Give \`to=\`.`,
    );
  });

  it("blames the flag only if the value came from there, and keeps an error's code", () => {
    const message = msg`${subject("resources.storage")}got 1Gi, expected more.`;
    const error = new DekuperError("TASK_FILE_INVALID", message, { details: { field: "resources.storage" } });
    assert.equal(renderErrorForCaller(PYTHON, error), error);
    assert.partialDeepStrictEqual(renderErrorForCaller(callerOf({}, { storage: "1Gi" }), error).toJSON(), {
      code: "TASK_FILE_INVALID",
      message: "--storage: got 1Gi, expected more.",
      details: { field: "resources.storage" },
    });
  });
});
