import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { describe, it } from "node:test";
import { stripVTControlCharacters } from "node:util";
import type { Token } from "@dekuper/protocol";
import { rankTrials } from "../../../../packages/client/src/task/ranking.ts";
import { trialsCsv } from "../../../../packages/client/src/task/trial-report.ts";
import type { TrialValues } from "../../../../packages/client/src/task/trials.ts";
import { reportSweep, type TrialResult } from "../../../src/commands/runs/sweep-answer.ts";
import { Terminal } from "../../../src/output/terminal.ts";

const TOKEN = { symbol: "dUSD", decimals: 6 } as Token;

/** A trial without a curve has failed. */
function trial(number: number, values: TrialValues, metric = "", ...curve: number[]): TrialResult {
  const state = metric === "" ? "failed" : "succeeded";
  return {
    ...{ name: `fit-${number}`, values, folder: `fit-sweep/fit-${number}`, cost: 4_600n },
    ...{ state, result: state, endKind: state },
    ...(state === "failed" && { problem: "The command failed with exit code 1." }),
    figures: new Map(metric === "" ? [] : [[metric, curve.map((value, at) => ({ step: at + 1, value }))]]),
  };
}

function screenOf(trials: readonly TrialResult[]): string {
  const stdout = Object.assign(new PassThrough(), { isTTY: true, columns: 80 });
  const out = new Terminal({ stdout, stderr: stdout } as never, false);
  reportSweep("fit", trials, undefined, {}, TOKEN).print(out);
  const text = stripVTControlCharacters(`${stdout.read(stdout.readableLength)}`);
  for (const line of text.split("\n")) assert.ok(line.length <= 80, line);
  return text;
}

describe("the end of a sweep", () => {
  it("has the best value of a validation metric, with its step, beside the last", () => {
    const text = screenOf([
      trial(1, { LR: "0.01" }, "val_loss", 0.9, 0.6, 0.41),
      { ...trial(2, { LR: "0.1" }, "val_loss", 0.6, 0.2, 0.58), code: 2 },
    ]);
    assert.match(text, /^TRIAL +LR +BEST val_loss +STEP +LAST +CODE .*\nfit-2 +0\.1 +0\.2 +2 +0\.58 +v2 /m);
    assert.match(text, /^LR=0\.1 has the lowest val_loss\./m);
  });

  it("recommends by the mean over seeds", () => {
    const losses = [0.3, 0.32, 0.28, 0.95];
    const trials = losses.map((loss, at) =>
      trial(at + 1, { LR: at < 2 ? "0.1" : "0.5", SEED: `${at % 2}` }, "loss", loss),
    );
    const text = screenOf(trials);
    assert.match(text, /^LR +MEAN loss +STD +TRIALS\n0\.1 +0\.31 +0\.014 +2 of 2\n0\.5 +0\.615 /m);
    assert.match(text, /^LR=0\.1 has the lowest mean loss over SEED\./m);
    assert.match(screenOf(trials.slice(0, 2)), /^The mean loss over SEED is 0\.31 ± 0\.014\./m);
  });

  it("fits one screen with ten thousand trials", () => {
    const trials = Array.from({ length: 10_000 }, (_, at) =>
      at % 10 === 0 ? trial(at + 1, { i: `${at}` }) : trial(at + 1, { i: `${at}` }, "loss", 1 / at),
    );
    const text = screenOf(trials);
    assert.ok(text.split("\n").length < 32, text);
    assert.match(text, /^TRIAL .*\nfit-10000 .*^fit-1 .* failed$.*^and 9,985 more; dekuper show fit --csv/ms);
    assert.match(
      text,
      /9,000 succeeded, 1,000 failed\nfit-1, fit-11, fit-21 and 997 more: The command failed/,
    );
  });

  it("ranks no list, and shortens its commands", () => {
    const lineOf = (task: string) => ({
      "command line": `python eval.py ${"--flag ".repeat(20)}--task ${task}`,
    });
    const text = screenOf([trial(1, lineOf("arc")), trial(2, lineOf("piqa"), "loss", 1)]);
    assert.match(text, /^JOB +COMMAND +COST +RESULT\nfit-1 +python eval.*….*arc .* failed\nfit-2 /m);
    assert.doesNotMatch(text, /rank|best|lowest|compare/i);
  });
});

it("a sweep's CSV has every trial, and no cell that a spreadsheet would run", () => {
  const trials = [
    trial(1, { "++note": '=SUM(A1),"x"', cost: "-1e-3" }, "val_acc", 0.9, 0.8),
    trial(2, { "++note": "see;=2+3", cost: "@a" }),
  ];
  assert.deepEqual(trialsCsv(rankTrials(trials), TOKEN).split("\r\n"), [
    "trial,'++note,swept cost,best val_acc,best step,val_acc,result,code,cost,token,folder",
    `fit-1,"'=SUM(A1),""x""",-1e-3,0.9,1,0.8,succeeded,1,0.0046,dUSD,fit-sweep/fit-1`,
    "fit-2,see;'=2+3,'@a,,,,failed,1,0.0046,dUSD,fit-sweep/fit-2",
    "",
  ]);
});
