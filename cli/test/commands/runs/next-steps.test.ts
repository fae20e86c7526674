import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import type { Remedy } from "@dekuper/client/internal/remedies";
import { aSpec } from "../../../../packages/client/test/builders.ts";
import { withFlag } from "../../../src/base/command-line.ts";
import { type EndedRun, nextStepsOf } from "../../../src/commands/runs/next-steps.ts";
import { formatRunCommand } from "../../../src/task/typed-task.ts";
import { onScreen } from "../../screen.ts";

const FAILED: EndedRun = {
  ...{ kind: "failed", name: "train", machine: "keepable", resume: undefined, extendedSeconds: 0 },
  ...{ folder: "/", file: undefined, isPython: false, project: undefined },
  ...{ budget: undefined, ratePerHour: 1_200_000n, token: { decimals: 6 } },
  again: "dekuper run --memory 1Gi -- a --memory 1",
  spec: aSpec({ duration: 3_600 }),
};

const next = (changes: Partial<EndedRun>, remedy?: Omit<Remedy, "cause">): string[] =>
  nextStepsOf({ ...FAILED, ...changes }, remedy && { cause: "", ...remedy }).map((step) =>
    typeof step === "string" ? step : step.text,
  );

describe("next:", () => {
  it("is empty after a success", () => assert.deepEqual(next({ kind: "succeeded" }), []));

  it("puts the remedy into the command, and leaves the program's arguments alone", () => {
    assert.deepEqual(next({}, { setting: { name: "memory", value: "2Gi" } }), [
      "dekuper run --memory 2Gi -- a --memory 1",
    ]);
  });

  it("offers --keep and a shell if no flag cures the failure", () => {
    for (const remedy of [undefined, { step: "lower the batch size" }])
      assert.deepEqual(next({}, remedy).slice(1), [
        "dekuper run --memory 1Gi --keep 15m -- a --memory 1",
        "dekuper shell train",
      ]);
  });

  it("keeps no machine if one step by hand is the cure", () => {
    assert.deepEqual(next({}, { step: "name it", isStepEnough: true }), ["name it, then", FAILED.again]);
  });

  it("asks for a fix first where --keep does not help", () => {
    for (const changes of [{ machine: "kept" }, { machine: "unkeepable" }, { kind: "idle" }] as const)
      assert.deepEqual(next(changes), ["fix the cause, then", FAILED.again]);
  });

  it("resumes after a fix of a divergence, but from no save that a restart from zero has written", () => {
    const resume = "dekuper run --resume -- a";
    assert.deepEqual(next({ kind: "diverged", resume }), ["fix the cause, then", resume]);
    assert.equal(next({ kind: "cannot-finish", resume }).at(-1), "dekuper run --resume --earlier -- a");
  });

  it("keeps the time that extensions added, with a budget that pays for it", () => {
    const stopped = {
      kind: "stopped",
      resume: "dekuper run a.yaml --resume",
      extendedSeconds: 86_700,
    } as const;
    assert.deepEqual(next(stopped), ["dekuper run a.yaml --resume --duration 1d1h5m"]);
    assert.match(next({ ...stopped, budget: 2_000_000n }).join(), /larger budget.*--budget 30\.31$/);
  });

  it("gives a shell the same words that the user typed", () => {
    const words = ["python", "-c", "print('a -- b')\nprint(\"$&\")", "~/x", "", "*"];
    const { out, seen } = onScreen({ options: { network: "my lab" } });
    out.next(withFlag(formatRunCommand(words, { env: ["A=x -- y"] }, true), "--with", "a>=1", true));
    const script = `dekuper() { printf '%s|' "$@"; }; ${seen().replace("next:", "")}`;
    assert.equal(
      execFileSync("sh", ["-c", script], { encoding: "utf8" }),
      `run|--env|A=x -- y|--with|a>=1|--market|my lab|--|${words.join("|")}|`,
    );
  });
});
