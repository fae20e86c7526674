import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkData } from "../../../../packages/tune/src/dataset/check.ts";
import { recipeTaskOf } from "../../../../packages/tune/src/recipes/recipe-task.ts";
import type { Draft } from "../../../features/draft/draft.ts";
import { fieldOf, withGpu } from "../../../features/draft/edit.ts";
import { EXAMPLES } from "../../../features/draft/examples.ts";
import { checkFiles } from "../../../features/recipe/check-files.ts";
import { readOptionsOf, withDeclined, withRemedy, withRole } from "../../../features/recipe/choices.ts";
import {
  recipeRequestOf,
  resumeConflictsOf,
  withGeneratedTask,
} from "../../../features/recipe/recipe-draft.ts";
import { picked } from "../../drafts.ts";

const table = (count: number, row: (at: number) => string): string =>
  `text,label,team\n${Array.from({ length: count }, (_, at) => `${row(at)},a\n`).join("")}`;
const check = (files: Record<string, string>, options = {}) =>
  checkFiles({ originals: picked(files), options, folder: "" }, () => undefined);

describe("the app's data check", () => {
  it("gives the same files as the command's, also beyond its buffer and without a file system", async () => {
    const csv = table(5_000, (at) => `${at}é${"x".repeat(2_000)},${at % 2}`);
    const expected = new Map<string, string>();
    await checkData(
      { name: "a.csv", content: new Blob([csv]) },
      { append: (path, text) => void expected.set(path, (expected.get(path) ?? "") + text) },
    );
    const { files = [] } = (await check({ "a.csv": csv })).rows ?? {};
    assert.equal(files.length, expected.size);
    for (const { path, blob } of files) assert.ok((await blob.text()) === expected.get(path), path);
  });

  it("offers the other columns when one has too many labels", async () => {
    const { problem, columnNames } = await check({ "a.csv": table(5_100, (at) => `row,${at}`) });
    assert.deepEqual([problem?.fault, columnNames], ["labels", ["text", "label", "team"]]);
  });

  it("refuses several files instead of ignoring one", async () => {
    assert.match(String((await check({ "a.csv": "", "b.csv": "" })).problem?.hint), /one data file/);
  });

  it("takes a training file and a test file together", async () => {
    const rows = (from: number) => table(20, (at) => `row ${from + at},${at % 2}`);
    const { rows: checked } = await check({ "train.csv": rows(0), "test.csv": rows(20) });
    assert.deepEqual(checked?.data.rows, { training: 20, heldOut: 20, bad: 0 });
  });

  it("has no question left after either answer", async () => {
    const csv = `text,label,title\n${Array.from({ length: 20 }, (_, at) => `row ${at},${at % 2},My title ${at}\n`).join("")}`;
    const data = (await check({ "a.csv": csv })).rows?.data;
    assert.ok(data?.questions[0]);
    for (const [choices, text] of [
      [withRemedy({}, data, data.questions[0]), "row 0\nMy title 0"],
      [withDeclined({}, data.questions[0]), "row 0"],
    ] as const) {
      const { rows } = await check({ "a.csv": csv }, readOptionsOf(choices));
      assert.deepEqual([rows?.data.questions, rows?.data.preview[0]], [[], { text, label: "0" }]);
    }
  });

  it("swaps two columns' roles, and asks again before it skips rows", () => {
    assert.deepEqual(withRole({ columns: { text: "a", label: "b" }, skipsBadRows: true }, "text", "b"), {
      columns: { text: "b", label: "a" },
      skipsBadRows: false,
      declined: undefined,
    });
  });
});

describe("a recipe's task in a draft", () => {
  const taskOf = (gpu: string, digest = "1") =>
    recipeTaskOf({
      name: "a",
      data: { kind: "text", digest },
      model: { id: "org/model", commit: "abc" },
      parameters: {},
      resources: { gpu, duration: "1h" },
    });
  const sized = async (draft: Draft, gpu: string) =>
    withGeneratedTask(draft, await taskOf(gpu), { files: [] });

  it("resizes the GPU's memory after a change of the count, but never a GPU that the user has named", async () => {
    const two = withGpu(await sized(EXAMPLES["Fine-tune"], "1x 5GB+"), { count: 2, model: "5GB+" });
    assert.equal(recipeRequestOf(two).gpu, "2");
    assert.equal(fieldOf(await sized(two, "2x 40GB+"), "resources.gpu"), "2x 40GB+");
    const named = await sized(withGpu(two, { count: 1, model: "80GB+" }), "1x 80GB+");
    assert.equal(recipeRequestOf(named).gpu, "1x 80GB+");
  });

  it("resumes with the earlier model's commit, and not with other data", async () => {
    const draft: Draft = { ...(await sized(EXAMPLES["Fine-tune"], "1")), resume: "0x1" };
    assert.equal(recipeRequestOf(draft).model, "org/model@abc");
    assert.deepEqual(resumeConflictsOf(draft, await taskOf("2")), []);
    assert.deepEqual(resumeConflictsOf(draft, await taskOf("1", "2")), ["data"]);
  });
});
