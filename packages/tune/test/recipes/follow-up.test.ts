import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile, type TaskSpec } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import type { DataKind } from "../../src/dataset/roles.ts";
import { exportTaskOf, predictTaskOf } from "../../src/recipes/follow-up.ts";
import { exportUsageOf, exportWarningsOf, parseExportReport } from "../../src/recipes/follow-up-report.ts";
import { writePredictionRows } from "../../src/recipes/prediction-rows.ts";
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
const conversation = (system: string): string =>
  JSON.stringify({ messages: [turn("system", system), turn("user", "Q"), turn("assistant", "A")] });

/** Without `more`, the result is that of Dekuper 0.5.0. */
function tunedAs(kind: DataKind, more: { columns?: object; heldOut?: string[] } = {}): TunedRun {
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
    [RECIPE_RESULT.dataset]: more.columns ? JSON.stringify({ input: { kind, columns: more.columns } }) : "",
    [RECIPE_RESULT.heldOut]: more.heldOut?.join("\n") ?? "",
  };
  return tunedRunOf({ id: `0x${"a".repeat(64)}`, name: "support" }, SPEC, new Map(Object.entries(files)));
}

const python = (code: string, cwd = scratchFolder()): string =>
  execFileSync("python3", ["-B", "-c", code], {
    cwd,
    encoding: "utf8",
    env: { PATH: process.env.PATH, PYTHONPATH: RECIPES, PYTHONUTF8: "1", DATA_VERSION: "1" },
  });

async function stage(tuned: TunedRun, source: Parameters<typeof writePredictionRows>[0], options = {}) {
  const folder = scratchFolder();
  for (const name of ["data", "output"]) mkdirSync(join(folder, name));
  const append = (path: string, content: string | Uint8Array) => appendFileSync(join(folder, path), content);
  const rows = await writePredictionRows(source, tuned, { append, ...options });
  const read = (path: string): string => readFileSync(join(folder, path), "utf8");
  const inputs = read("data/rows.jsonl")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).input);
  return { folder, rows, read, inputs };
}

const file = (name: string, text: string) => ({ name, content: new Blob([text]) });

const LABEL_ALL = `from predictions import *
answer_all(lambda rows: [{"prediction": "=" + row["text"][:2], "confidence": 0.5} for row in rows], 2)
write_result()`;

describe("the rows of a prediction", () => {
  const classifier = tunedAs("labelled-text", { columns: { text: "{Subject}: {Body}", label: "Team" } });

  it("come back with all of their columns, as text in the CSV file and exactly in the JSONL file", async () => {
    const csv = 'Id;subject;Body;Prediction\n007;Tür;"a\nb";@x\n-1.5;;;=1+1\n';
    const { folder, rows, read, inputs } = await stage(classifier, file("new.csv", csv), {
      columns: { text: "subject" },
    });
    assert.deepEqual(inputs, [{ text: "Tür" }, undefined]);
    assert.match(rows.warnings.join(), /1 row will stay without a prediction:\nline 4/);
    python(LABEL_ALL, folder);
    assert.equal(
      read("output/predictions.csv"),
      `\ufeffId,subject,Body,Prediction,prediction_2,confidence\r\n007,Tür,"a\nb",'@x,'=Tü,0.5\r\n-1.5,,,'=1+1,,\r\n`,
    );
    assert.equal(
      read("output/predictions.jsonl").split("\n")[0],
      '{"Id":"007","subject":"Tür","Body":"a\\nb","Prediction":"@x","prediction_2":"=Tü","confidence":0.5}',
    );
    const counts = { predicted: 1, skipped: 1, truncated: 0, unfinished: 0, escaped: 3 };
    assert.deepEqual(JSON.parse(read("output/predict.json")), { version: 1, ...counts });
  });

  it("are built with the training's template, and keep the digits of their numbers", async () => {
    const record = '{"id":12345678901234567890,"price":1.10,"tags":["a"],"Subject":"Hi","Body":"there"';
    const { folder, read, inputs } = await stage(classifier, file("new.json", `[${record}}]`));
    assert.deepEqual(inputs, [{ text: "Hi: there" }]);
    python(LABEL_ALL, folder);
    assert.ok(read("output/predictions.jsonl").startsWith(record));
    assert.match(read("output/predictions.csv"), /\n12345678901234567890,1\.10,"\[""a""\]",Hi,there,/);
  });

  it("continue after the last whole answer of an earlier attempt", async () => {
    const { folder, read } = await stage(
      tunedAs("labelled-text"),
      file("new.csv", "id,review\n1,aa\n2,bb\n3,cc\n"),
    );
    mkdirSync(join(folder, "checkpoints"));
    appendFileSync(join(folder, "checkpoints/answers-1.jsonl"), '{"prediction": "first"}\n{"predic');
    assert.match(python(LABEL_ALL, folder), /Resuming after row 1/);
    assert.match(read("output/predictions.csv"), /1,aa,first,\r\n2,bb,'=bb,0.5\r\n3,cc,'=cc,0.5\r\n$/);
  });

  it("get the system message that most held-out rows had, unless they have their own", async () => {
    const heldOut = ["Be brief.", "Be brief.", "Other"].map(conversation);
    const chat = tunedAs("chat", { columns: { messages: "messages" }, heldOut });
    const lines = [JSON.stringify({ messages: [turn("user", "Hi")] }), conversation("Own")];
    const { inputs } = await stage(chat, file("new.jsonl", lines.join("\n")));
    assert.deepEqual(inputs, [
      { messages: [turn("system", "Be brief."), turn("user", "Hi")] },
      { messages: [turn("system", "Own"), turn("user", "Q")] },
    ]);
    assert.equal(tunedAs("chat", { heldOut: heldOut.slice(1) }).system, undefined);
  });

  it("can be the images in a folder", async () => {
    const files = ["b/2.png", ".DS_Store", "1.jpg"].map((path) => ({ path, open: () => new Blob([path]) }));
    const { read, inputs } = await stage(tunedAs("labelled-images"), { files });
    assert.equal(read("data/images.bin"), "1.jpgb/2.png");
    assert.deepEqual(
      inputs.map(({ offset, size }) => [offset, size]),
      [
        [0, 5],
        [5, 7],
      ],
    );
  });

  it("are refused if the column is missing, or if a row would be lost", async () => {
    await assert.rejects(stage(classifier, file("new.csv", "id,other\n1,a\n")), { code: "DATA_INVALID" });
    const broken = file("new.jsonl", '{"Subject":"a","Body":"b"}\n{"Subject":\n{"Subject":"c","Body":"d"}\n');
    await assert.rejects(stage(classifier, broken), /1 row cannot be read:\nline 2/);
    const { rows } = await stage(classifier, broken, { skipBadRows: true });
    assert.match(`${rows.rows} ${rows.warnings}`, /^2 .*missing from the result/);
  });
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
