import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { msg, setting } from "@dekuper/protocol";
import { type Draft, newDraft, taskFileOf } from "../../../features/draft/draft.ts";
import { withFields, withGpu } from "../../../features/draft/edit.ts";
import { EXAMPLES } from "../../../features/draft/examples.ts";
import { withInferredSettings } from "../../../features/draft/inferred.ts";
import { remediesOfError, remediesOfWarning } from "../../../features/submit/remedies.ts";
import { describeError, wordForApp } from "../../../ui/describe-error.ts";
import { inApp, picked, withFiles } from "../../drafts.ts";

const FLAG = /(^|[\s`(])--[a-z]/;
const { Script } = EXAMPLES;

/** Returns a draft's warnings as they are after a reload. */
async function warningsOf(draft: Draft) {
  const { inferred, ...rest } = await withInferredSettings(draft);
  const stored = {
    ...rest,
    inferred: inferred && JSON.parse(JSON.stringify(inferred)),
  };
  return (await inApp(stored)).warnings ?? [];
}

for (const [kind, label, make] of [
  ["idle-gpus", "Use 1 GPU", () => withGpu(Script, { count: 8, model: "" })],
  ["separate-models", "Use 1 worker", () => withFields(Script, { workers: 2, providers: 2 })],
  ["unused-file", "Leave it out", () => withFiles(Script, picked({ "a.csv": "" }))],
] as const)
  it(`the warning ${kind} names no flag, and has the button "${label}"`, async () => {
    const draft = await make();
    const find = async (one: Draft) => (await warningsOf(one)).find((warning) => warning.kind === kind);
    const warning = (await find(draft)) ?? assert.fail("no warning");
    assert.doesNotMatch(wordForApp(warning.parts ?? warning.message), FLAG);
    const remedy = remediesOfWarning(warning).find((one) => one.label === label) ?? assert.fail("no button");
    if ("change" in remedy) assert.equal(await find(remedy.change(draft)), undefined);
  });

it("a warning of any kind gets a button for each value that it suggests", () => {
  const parts = msg`Use ${setting("memory", "`--memory 8Gi`", ["8Gi"])}.`;
  assert.equal(wordForApp(parts), "Use `memory: 8Gi`.");
  const [remedy] = remediesOfWarning({ kind: "new", message: "", parts });
  assert.ok(remedy && "change" in remedy);
  assert.equal(taskFileOf(remedy.change(Script)).resources.memory, "8Gi");
});

it("a price that is only explained gets no button", () =>
  assert.deepEqual(remediesOfWarning({ kind: "raised-price", message: "" }), []));

it("an error names no flag, and leads to its setting", async () => {
  for (const [label, load] of [
    ["Edit the sweep", async () => taskFileOf({ ...Script, sweep: "LR" }, 1)],
    ["Change the time limit", () => inApp(newDraft({ yaml: "type: task\ncommands: [ls]" }))],
    ["Edit task.yaml", () => inApp(withFields(Script, { grace: "soon" }))],
    ["Enter it", () => inApp(withFields(Script, { env: ["HF_TOKEN"] }))],
  ] as const)
    await assert.rejects(load, (error: Error) => {
      const { message, hint } = describeError(error);
      assert.doesNotMatch(`${message} ${hint}`, FLAG);
      assert.equal(remediesOfError(error)[0]?.label, label);
      return true;
    });
});

it("no warning about a task names one of the command's flags outside a mention", () => {
  const manual = readFileSync(new URL("../../../../docs/reference/cli.md", import.meta.url), "utf8");
  const flags = new Set(manual.match(/--[a-z][a-z-]+/g));
  const cwd = join(import.meta.dirname, "../../../../packages");
  // Only the command translates Slurm scripts, and sources.ts holds the Python that runs in pods.
  const found = globSync("{client/src/task,project/src,tune/src}/**/*.ts", {
    cwd,
    exclude: ["project/src/{slurm,node}/**", "**/slurm-task.ts", "tune/src/recipes/sources.ts"],
  }).flatMap((path) =>
    readFileSync(join(cwd, path), "utf8")
      .split("\n")
      .filter((line) => /\bmessage(:| =) |^\s*msg`/.test(line))
      .map((line) => line.replace(/\$\{(onCommandLine|missingSecrets|subject|setting|option)\(.*\)\}/, ""))
      .filter((line) => line.match(/--[a-z][a-z-]+/g)?.some((flag) => flags.has(flag)))
      .map((line) => `${path}: ${line.trim()}`),
  );
  assert.deepEqual(found, []);
});
