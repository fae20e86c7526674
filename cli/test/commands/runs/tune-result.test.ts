import assert from "node:assert/strict";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { tunedModelOf } from "../../../src/commands/runs/tune/result.ts";
import { Terminal } from "../../../src/output/terminal.ts";

const RELEASED = {
  ...{ version: 1, kind: "labelled-text", verdict: "improved" },
  scores: { majority: { accuracy: 0.1 }, before: { accuracy: 0.2 }, after: { accuracy: 0.9 } },
  rows: { trained: 90, heldOut: 20, truncated: 0, skipped: 0 },
};

async function shown(report: object): Promise<{ text: string; json: object }> {
  const outputPath = join(scratchFolder({ "output/report.json": JSON.stringify(report) }), "output");
  const result = await tunedModelOf({ outputPath, statement: { outcome: "Success" } as never });
  const lines: string[] = [];
  const out = new Terminal({ stdout: new PassThrough() } as never, false);
  result?.print(Object.assign(out, { line: (text = "") => lines.push(text) }));
  return { text: lines.join("\n"), json: result?.json as object };
}

it("a classifier's result shows the linear head, the validation curve and the confused labels", async () => {
  const added = {
    headVerdict: "unclear",
    deliveredStep: 6,
    validation: { metric: "accuracy", curve: [0.8, 0.9, null].map((value, at) => ({ step: 6 * at, value })) },
    confusions: [{ expected: "a\x1b[2J", predicted: "b\nc", rows: 2 }],
  };
  const { text, json } = await shown({
    ...RELEASED,
    ...added,
    scores: { ...RELEASED.scores, head: { accuracy: 0.85 } },
    rows: { ...RELEASED.rows, validation: 10 },
  });
  assert.match(text, /^validation accuracy, by step\n0\.9 \| +\*$/m);
  assert.match(text, /BEFORE +HEAD +AFTER\naccuracy +10\.0% +20\.0% +85\.0% +90\.0%/);
  assert.match(text, /MISTAKEN FOR +ROWS\na\?\[2J +b c +2/);
  assert.match(text, /improved on the held-out rows\.\n +Training did not clearly beat a linear head/);
  assert.match(text, /^best +The checkpoint of step 6 of 12 scored best on 10 validation rows/m);
  assert.partialDeepStrictEqual(json, { ...added, scores: [{ before: 0.2, head: 0.85, after: 0.9 }] });
});

it("a report of 0.5.0 is shown as it was, and malformed additions are left out", async () => {
  const { text } = await shown(RELEASED);
  assert.match(text, /^\nHELD OUT +MAJORITY +BEFORE +AFTER\n.*\n\nverdict .*\nrows /);
  const malformed = await shown({
    ...RELEASED,
    ...{ headVerdict: "constructor", deliveredStep: "evil", confusions: [null, { expected: 1 }] },
    validation: { metric: "accuracy", curve: [null] },
  });
  assert.equal(malformed.text.split("\nmodel")[0], text.split("\nmodel")[0]);
});
