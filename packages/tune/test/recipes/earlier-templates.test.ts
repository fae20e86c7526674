import assert from "node:assert/strict";
import { it } from "node:test";
import { stage, tunedWith } from "./tuned-runs.ts";

const file = { name: "new.csv", content: new Blob(["text,note\nBroken,\nLate,twice\n"]) };

for (const [title, marks, texts] of [
  ["a model of 0.7.0 gets its template's empty lines", {}, ["Broken\nnote:", "Late\nnote: twice"]],
  ["a later model gets none", { omitsEmptyLines: true }, ["Broken", "Late\nnote: twice"]],
] as const)
  it(title, async () => {
    const input = { columns: { text: "{text}\\nnote: {note}" } };
    const { inputs } = await stage(tunedWith("labelled-text", { input, ...marks }), file);
    assert.deepEqual(
      inputs,
      texts.map((text) => ({ text })),
    );
  });
