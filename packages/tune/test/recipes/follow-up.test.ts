import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile, type TaskSpec } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import type { DataKind } from "../../src/dataset/roles.ts";
import { exportTaskOf, predictTaskOf } from "../../src/recipes/follow-up.ts";
import { exportUsageOf, exportWarningsOf, parseExportReport } from "../../src/recipes/follow-up-report.ts";
import { type RecipeTask, renderRecipeTask } from "../../src/recipes/recipe-task.ts";
import { RECIPE_RESULT } from "../../src/recipes/report.ts";
import { type TunedRun, tunedRunOf } from "../../src/recipes/tuned-run.ts";
import { usageOf } from "../../src/recipes/usage.ts";

const RECIPES = join(import.meta.dirname, "../../../python/recipes");
const SPEC = {
  env: { MODEL: "org/base", MODEL_REVISION: "1".repeat(40), MAX_LENGTH: "256" },
  resources: { gpus: 4, gpuModel: "24GB+", vCpus: 32, memoryMiB: 131_072, storageMiB: 409_600 },
} as unknown as TaskSpec;

const turn = (role: string, content: string) => ({ role, content });

/** The result is that of Dekuper 0.5.0. */
function tunedAs(kind: DataKind): TunedRun {
  const rows = { trained: 90, heldOut: 10, truncated: 0, skipped: 0 };
  const files = {
    [RECIPE_RESULT.report]: JSON.stringify({
      version: 1,
      kind,
      verdict: "improved",
      scores: { after: {} },
      rows,
    }),
    [RECIPE_RESULT.samples]: JSON.stringify([{ input: "Why?", expected: "So.", before: "", after: "" }]),
  };
  return tunedRunOf({ id: `0x${"a".repeat(64)}`, name: "support" }, SPEC, new Map(Object.entries(files)));
}

const python = (code: string, cwd = scratchFolder()): string =>
  execFileSync("python3", ["-B", "-c", code], {
    cwd,
    encoding: "utf8",
    env: { PATH: process.env.PATH, PYTHONPATH: RECIPES, PYTHONUTF8: "1" },
  });

describe("the tasks that use a tuned model", () => {
  /** Parses the task, and checks that each script's own imports are among its files. */
  function validated({ task, files }: RecipeTask) {
    for (const [name, source] of Object.entries(files).filter(([path]) => path.endsWith(".py")))
      for (const [, module] of source.matchAll(/^from (\w+) import/gm))
        if (!(`${module}.py` in files))
          assert.throws(() => readFileSync(join(RECIPES, `${module}.py`)), `${name} imports ${module}`);
    return parseTaskFile(renderRecipeTask(task));
  }

  it("start after its run, on one of its GPUs", async () => {
    const rows = { rows: 10, size: 100, digest: "1" };
    const chat = validated(await predictTaskOf(tunedAs("chat"), { rows }));
    assert.deepEqual(
      [chat.after, chat.resources.gpu, chat.resources.cpu],
      [`0x${"a".repeat(64)}`, "1x 24GB+", 8],
    );
    const classifier = validated(await predictTaskOf(tunedAs("labelled-images"), { rows }));
    assert.ok(classifier.inputs?.every(({ from }) => !from.startsWith("hf:")));
    await assert.rejects(predictTaskOf(tunedAs("chat"), { rows, maxTokens: "many" }), /whole number/);
  });

  it("score an older result's export on its samples", async () => {
    const recipe = await exportTaskOf(tunedAs("chat"), {
      quantization: "Q4_K_M",
      indexHosts: ["index.example"],
    });
    assert.deepEqual(validated(recipe).network, ["index.example", "conda"]);
    assert.deepEqual(JSON.parse(recipe.files["data/held-out.jsonl"] ?? ""), {
      messages: [turn("user", "Why?"), turn("assistant", "So.")],
    });
  });

  it("publish a classifier as it is, and refuse what makes no sense", async () => {
    const classifier = tunedAs("labelled-text");
    const { output } = validated(await exportTaskOf(classifier, { publishTo: "hf://org/name" }));
    assert.deepEqual(output, { to: "hf://org/name", folder: "export" });
    await assert.rejects(exportTaskOf(classifier, {}), /whole model already/);
    await assert.rejects(exportTaskOf(classifier, { format: "gguf" }), /GGUF is for language models/);
    await assert.rejects(exportTaskOf(tunedAs("chat"), { format: "onnx" }), /merged or gguf/);
    await assert.rejects(
      exportTaskOf(tunedAs("chat"), { format: "merged", quantization: "q8_0" }),
      /Only a GGUF/,
    );
    assert.throws(() => tunedRunOf({ id: "", name: "job" }, SPEC, new Map()), /job has not tuned a model/);
  });
});

describe("what an export tells its user", () => {
  const report = {
    ...{ version: 1, name: "support", kind: "chat", format: "gguf", quantization: "q4_k_m", hasSystem: true },
    ...{ verdict: "different", loss: { tuned: 1, exported: 2 }, sameTokens: 0.5, heldOut: 9, rows: 9 },
    ...{ samePrompts: 9, ollamaPrompts: 7, samples: 4, sameSamples: 0 },
  };
  const parse = (more: object) => parseExportReport(JSON.stringify({ ...report, ...more }));

  it("is why it may answer differently", () => {
    const warningsOf = (more: object): string => exportWarningsOf(parse(more) ?? assert.fail()).join("\n");
    assert.match(warningsOf({}), /answers differently.*more bits than q4_k_m.*\nIn Ollama, 2 rows/);
    assert.match(warningsOf({ samePrompts: 0 }), /changes the prompt of 9 rows/);
    assert.equal(warningsOf({ verdict: "same", ollamaPrompts: 9 }), "");
  });

  it("offers Ollama only if it would give every row the prompt that was trained", () => {
    const usage = (ollamaPrompts: number) =>
      exportUsageOf(parse({ ollamaPrompts }) ?? assert.fail(), ".", undefined);
    assert.match(usage(9), /^llama-cli .*\nollama create/);
    assert.match(usage(8), /^llama-cli .*\n$/);
    const counts = python(`import sys, types
sys.modules["jinja2"] = types.SimpleNamespace(TemplateError=KeyError)
from modelfile import *
rows = [[dict(role="user", content=text)] for text in ("a", " b ")]
for spell in (str, str.strip, lambda text: 2 * text):
    print(count_same_prompts(lambda turns: "".join(f"<{spell(t['content'])}>" for t in turns), rows), end=" ")`);
    assert.equal(counts, "2 1 0 ");
  });

  it("has no word of the provider in a command", () => {
    assert.equal(parse({ name: "a; reboot" }), undefined);
    assert.equal(parse({ quantization: "$(reboot)" }), undefined);
    assert.match(
      exportUsageOf(parse({}) ?? assert.fail(), "my model", undefined),
      /^cd 'my model'\n.* -sysf system/,
    );
  });

  it("is Python that gives the trained prompt, whatever its system message is", () => {
    const system = 'Say "\\n" \u001b[2J\u202e\u{e0041}\n😀';
    const usage = usageOf("chat", "model", { system });
    assert.doesNotMatch(usage.replaceAll("\n", ""), /\p{C}/u);
    const stub =
      "import json\npipeline = lambda *_, **__: lambda *turns, **settings: json.dumps([*turns, settings])";
    const [messages, settings] = JSON.parse(python(usage.replace("from transformers import pipeline", stub)));
    assert.deepEqual(messages, [turn("system", system), turn("user", "Hello")]);
    assert.deepEqual(settings.tokenizer_encode_kwargs, { enable_thinking: false });
  });

  it("is a Modelfile whose template closes a thinking block, and whose quotes no system message can end", () => {
    const modelfile = python(`import sys, types
sys.modules["jinja2"] = types.SimpleNamespace(TemplateError=Exception)
from modelfile import *
render = lambda turns: "<s>" + "".join(f"<{t['role']}>{t['content']}</>" for t in turns) + "<assistant><think></think>"
turns = [dict(role=role, content=role[0]) for role in ("system", "user", "assistant", "user")]
assert Template(render, None).render(turns) == render(turns)
assert Template(render, "s").render(turns[1:]) == render(turns)
system = 'a"""\\nFROM /etc'
print(modelfile("a.gguf", Template(render, system), system, "<s>", "</>"))`);
    assert.match(modelfile, /\{\{ "<\/><assistant><think><\/think>" \}\}/);
    assert.deepEqual([modelfile.match(/"""/g)?.length, modelfile.match(/^FROM|<s>/gm)?.length], [2, 1]);
  });
});
