import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planRecipe, type RecipeRequest } from "../../src/recipes/plan.ts";
import { changesSince, recipeTaskOf } from "../../src/recipes/recipe-task.ts";
import { startModelOf } from "../../src/recipes/start-model.ts";

const COMMIT = "a".repeat(40);
const SIZES = { rows: { training: 450, heldOut: 50, bad: 0 }, size: 1e5, digest: "1" };
const FILES = ["config.json", "model.safetensors", "tokenizer.json"];

function hub(positions: number, tokenizerLimit = 1e30) {
  const files: Record<string, object> = {
    "config.json": { max_position_embeddings: positions },
    "tokenizer_config.json": { model_max_length: tokenizerLimit },
  };
  const info = {
    sha: COMMIT,
    config: { architectures: ["LlamaForCausalLM"] },
    safetensors: { total: 150e6 },
    siblings: FILES.map((rfilename) => ({ rfilename })),
  };
  return {
    request: async (url: unknown) => Response.json(files[String(url).split("/").at(-1) ?? ""] ?? info),
  };
}

describe("the length limit", () => {
  const plan = (tokens: number, percent: number, model = hub(8192), more: Partial<RecipeRequest> = {}) => {
    const tokenPercentiles = Array.from({ length: 100 }, (_, at) => (at < 100 - percent ? 20 : tokens));
    return planRecipe(
      { data: { ...SIZES, kind: "labelled-text", tokenPercentiles }, model: "org/m", ...more },
      model,
    );
  };

  it("rises as far as the rows need, on the same GPU", async () => {
    const [short, long] = [await plan(300, 100), await plan(1500, 30)];
    assert.deepEqual([short.parameters.maxLength, long.parameters.maxLength], [512, 2048]);
    assert.deepEqual([long.questions, long.warnings, long.resources.gpu], [[], [], short.resources.gpu]);
  });

  it("gives a warning for up to a twentieth of the rows, and a question for more", async () => {
    const [few, many] = [await plan(600, 5, hub(514, 512)), await plan(600, 6, hub(514, 512))];
    assert.deepEqual([few.questions, few.warnings.length, many.lengthLimit], [[], 1, 512]);
    assert.match(many.questions[0]?.message ?? "", /About 6% .* than 512 tokens.* org\/m reads no more/);
    assert.deepEqual(many.questions[0]?.remedy, { model: "answerdotai/ModernBERT-base" });
  });

  it("stays as the user has set it, and is questioned also if the model reads less", async () => {
    const low = await plan(600, 50, hub(8192), { typed: { maxLength: 256 } });
    assert.deepEqual([low.parameters.maxLength, low.questions[0]?.remedy], [256, { maxLength: 1024 }]);
    const high = await plan(600, 50, hub(512), { typed: { maxLength: 4096 } });
    assert.deepEqual([high.lengthLimit, high.questions.length], [512, 1]);
  });

  it("of a language model rises only as far as the GPU has memory", async () => {
    const data = { ...SIZES, kind: "chat", tokenPercentiles: Array(100).fill(7_000) } as const;
    const on = (gigabytes: number) =>
      plan(0, 0, hub(32_768), { data, offered: [{ gpuModel: "card", gpuMemoryMiB: gigabytes * 1024 }] });
    const [small, large] = [await on(12), await on(80)];
    assert.deepEqual([small.lengthLimit, small.questions.length, small.warnings], [4096, 1, []]);
    assert.deepEqual([large.lengthLimit, large.questions], [8192, []]);
  });
});

describe("a folder to start from", () => {
  const open = (files: Record<string, object | string>) =>
    startModelOf({
      name: "january",
      version: "v1",
      sizes: new Map(Object.keys(files).map((path) => [path, 4e6])),
      read: async (path) =>
        typeof files[path] === "string" ? files[path] : (JSON.stringify(files[path]) ?? ""),
    });
  const lora = {
    peft_type: "LORA",
    task_type: "CAUSAL_LM",
    r: 4,
    base_model_name_or_path: "org/m",
    revision: COMMIT,
  };
  const adapter = { "adapter_config.json": lora, "adapter_model.safetensors": "" };
  const classifier = {
    "config.json": { architectures: ["BertForSequenceClassification"], id2label: { 0: "a", 1: "b" } },
    "model.safetensors": "",
    "tokenizer.json": "",
    "README.md": "---\nbase_model: sentence-transformers/all-MiniLM-L6-v2\n---",
  };
  const taskFor = async (kind: "chat" | "labelled-text", files: Parameters<typeof open>[0], typed = {}) => {
    const data = { ...SIZES, kind };
    const plan = await planRecipe({ data, start: await open(files), typed }, hub(512));
    return (await recipeTaskOf({ ...plan, name: "february", data })).task;
  };
  const sources = ({ inputs = [] }: Awaited<ReturnType<typeof taskFor>>) =>
    inputs.map(({ from }) => from).filter((from) => /model|^hf:/.test(from) && !from.endsWith(".py"));

  it("with a classifier needs no download, and keeps its labels and its base model's defaults", async () => {
    const task = await taskFor("labelled-text", classifier);
    assert.deepEqual([sources(task), task.env.LEARNING_RATE], [["start-model"], "0.0001"]);
    assert.deepEqual((await open(classifier)).earlier.labels, ["a", "b"]);
    assert.deepEqual(changesSince({ START_VERSION: "v1" }, { START_VERSION: "v2" }), ["model"]);
    assert.equal(task.env.START_VERSION, "v1");
  });

  it("with an adapter gets its base model's commit, and keeps its rank", async () => {
    const task = await taskFor("chat", adapter);
    assert.deepEqual([sources(task), task.env.LORA_RANK], [["start-model", `hf://org/m@${COMMIT}`], "4"]);
    await assert.rejects(taskFor("chat", adapter, { loraRank: 8 }), /has the rank 4/);
  });

  it("is refused with the cause if it does not suit", async () => {
    await assert.rejects(taskFor("labelled-text", adapter), /january, which is a language model's adapter/);
    await assert.rejects(taskFor("chat", classifier), /january, which is not a causal language model/);
    await assert.rejects(taskFor("chat", { "config.json": {} }), /safetensors weights/);
    await assert.rejects(open({ "config.json": "{" }), /no readable config\.json/);
    const local = { ...adapter, "adapter_config.json": { ...lora, base_model_name_or_path: "/models/m" } };
    await assert.rejects(open(local), /base model is not on Hugging Face/);
  });
});
