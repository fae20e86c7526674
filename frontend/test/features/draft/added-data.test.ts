import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Draft, newDraft, taskFileOf } from "../../../features/draft/draft.ts";
import { withFields, withGpu } from "../../../features/draft/edit.ts";
import { EXAMPLES } from "../../../features/draft/examples.ts";
import { withInferredSettings } from "../../../features/draft/inferred.ts";
import {
  originalFilesOf,
  withRecipeChoices,
  withRecipeEjected,
  withRecipeTask,
} from "../../../features/draft/recipe.ts";
import { withSecretNames } from "../../../features/draft/secrets.ts";
import { UNUSED_FILE } from "../../../features/draft/unused-files.ts";
import { inApp, picked, withFiles } from "../../drafts.ts";

describe("an added file", () => {
  const unusedIn = async (draft: Draft) =>
    ((await inApp(await withInferredSettings(draft))).warnings ?? []).flatMap(({ kind, path }) =>
      kind === UNUSED_FILE ? path : [],
    );

  for (const [title, files, unused] of [
    ["the sample ignores it", { "rows.csv": "", "model.pt": "" }, ["model.pt", "rows.csv"]],
    [
      "a longer name or a comment has it",
      { "fit.py": 'open("old-a.csv") # "a.csv"', "a.csv": "" },
      ["a.csv"],
    ],
    ["only a variable has its name", { "fit.py": "data = 1", "data/a": "" }, ["data"]],
    [
      "only an unused script reads it",
      { "train.py": "", "b.py": 'open("a.csv")', "a.csv": "" },
      ["a.csv", "b.py"],
    ],
    ["the script opens it", { "fit.py": 'open("./my rows.csv")', "my rows.csv": "" }, []],
    [
      "a module's configuration names it",
      { "train.py": "import os, b", "b.py": "load('c.yaml')", "c.yaml": "at: data/a", "data/a": "" },
      [],
    ],
    ["a pattern matches it", { "fit.py": 'glob("*.csv")', "a.csv": "" }, []],
    ["it has packages or variables", { "fit.py": "", "requirements.txt": "timm", ".env": "A=1" }, []],
  ] as const)
    it(`is ${unused.length > 0 ? "" : "not "}reported if ${title}`, async () => {
      const draft = await withFiles(EXAMPLES.Script, picked(files));
      assert.deepEqual((await unusedIn(draft)).sort(), unused);
      assert.equal(await withInferredSettings(draft), draft);
    });

  it("is reported until the command names it, unless the sample gets that argument", async () => {
    const stored = newDraft({
      yaml: "template: batch\ncommand: ls\nduration: 1m\ninputs: [a.csv]",
      files: picked({ "a.csv": "" }),
    });
    const draft = await withInferredSettings(stored);
    assert.deepEqual(await unusedIn(draft), ["a.csv"]);
    assert.deepEqual(await unusedIn(withFields(draft, { command: "wc <a.csv" })), []);
    const sample = await withFiles(EXAMPLES.Script, picked({ "a.csv": "" }));
    assert.deepEqual(await unusedIn(withFields(sample, { command: "python3 train.py a.csv" })), ["a.csv"]);
  });
});

describe("a recipe's draft", () => {
  const generated = (epochs: number) => ({
    yaml: `name: tuned\ntemplate: pytorch\ninputs: [train.py, data]\nenv: {EPOCHS: "${epochs}"}\nresources: {gpu: 1x 5GB+, duration: ${epochs}h}\n`,
    texts: { "train.py": 'open("data/train.jsonl")' },
    files: picked({ "data/train.jsonl": "checked" }),
  });
  const withData = (draft: Draft = EXAMPLES["Fine-tune"]) =>
    withFiles(draft, picked({ "data/venv/1.png": "" }));

  it("cannot be ordered without checked data, nor after the data or a choice has changed", async () => {
    await assert.rejects(inApp(EXAMPLES["Fine-tune"]), /Add your data/);
    const checked = withRecipeTask(await withData(), generated(1));
    for (const draft of [await withData(), await withData(checked), withRecipeChoices(checked, {})]) {
      await assert.rejects(inApp(draft), /and data are all checked/);
      assert.deepEqual(
        originalFilesOf(draft).map(({ path }) => path),
        ["data/venv/1.png"],
      );
    }
  });

  it("uploads only the checked rows, and gives the same task with its code shown", async () => {
    const draft = await withInferredSettings(withRecipeTask(await withData(), generated(1)));
    const [task, ejected] = [
      await inApp(draft),
      await inApp(await withInferredSettings(withRecipeEjected(draft))),
    ];
    assert.deepEqual(task.inputs?.files.map(({ path }) => path).sort(), ["data/train.jsonl", "train.py"]);
    assert.deepEqual([ejected.spec, ejected.warnings], [task.spec, task.warnings]);
  });

  it("retains the user's settings when its task is generated again", async () => {
    const first = withRecipeTask(withGpu(await withData(), { count: 2, model: "H100" }), generated(1));
    const edited = withSecretNames(withFields(first, { budget: "5" }), ["HF_TOKEN"]);
    const halfTyped = { ...edited, yaml: `${edited.yaml}region: [` };
    assert.equal(withRecipeTask(halfTyped, generated(3)), halfTyped);
    assert.partialDeepStrictEqual(taskFileOf(withRecipeTask(edited, generated(3))), {
      budget: "5",
      env: { EPOCHS: "3", HF_TOKEN: null },
      resources: { gpu: "2x H100", duration: "3h" },
    });
  });
});
