import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { isSecret } from "../../../project/src/base/is-secret.ts";
import { lookUpModel } from "../../src/recipes/base-model.ts";
import { planRecipe } from "../../src/recipes/plan.ts";
import { changesSince, recipeTaskOf, renderRecipeTask } from "../../src/recipes/recipe-task.ts";
import { parametersOf, RECIPES, recipeFor } from "../../src/recipes/recipes.ts";
import { defaultModelOf, type SizingRequest, sizeRecipe } from "../../src/recipes/sizing.ts";
import { RECIPE_SOURCES } from "../../src/recipes/sources.ts";

const { chat } = RECIPES;
const COMMIT = "12fd25f77366fa6b3b4b768ec3050bf629380bac";

const MODEL_INFO = {
  sha: COMMIT,
  config: { architectures: ["LlamaForCausalLM"] },
  safetensors: { total: 5 },
  siblings: ["config.json", "model.safetensors", "tokenizer.json"].map((rfilename) => ({ rfilename })),
};

describe("sizing", () => {
  const [H100, T4] = [
    { gpuModel: "H100", gpuMemoryMiB: 81_559 },
    { gpuModel: "T4", gpuMemoryMiB: 15_360 },
  ];
  const request = (more: Partial<SizingRequest>): SizingRequest => ({
    recipe: chat,
    parameters: chat.defaults,
    offered: [H100, T4],
    ...more,
  });
  const size = (weights: number, more = {}, rows = 500) =>
    sizeRecipe(
      request(more),
      { id: "org/m", weights },
      {
        kind: "chat",
        rows: { training: rows, heldOut: 50, bad: 0 },
        size: rows * 1_000,
      },
    );

  it("asks for the GPU memory that the model needs, also with a count", () => {
    const { resources, warnings } = size(135e6);
    assert.deepEqual([resources, warnings], [{ gpu: "1x 7GB+", duration: "1h" }, []]);
    assert.equal(size(8e9, { gpu: "4" }).resources.gpu, "4x 28GB+");
  });

  it("keeps a named GPU, and warns if it is too small", () => {
    const { resources, warnings } = size(8e9, { gpu: "T4" });
    assert.equal(resources.gpu, "T4");
    assert.match(String(warnings), /about 28 GB, more than a T4/);
  });

  it("warns if the data outlasts the time limit", () =>
    assert.match(String(size(8e9, {}, 1e6).warnings), /can be resumed/));

  it("defaults to a small model unless a real GPU has room for the usual one", () => {
    assert.equal(defaultModelOf(request({})), chat.models.usual);
    for (const more of [{ offered: [{ ...H100, isSimulated: true }] }, { offered: [] }, { gpu: "0" }])
      assert.equal(defaultModelOf(request(more)), chat.models.small);
  });

  const planFor = async (gigabytes: number, more = {}) => {
    const totals = {
      "Qwen3-4B": 4_022_468_096,
      "Qwen3-1.7B": 2_031_739_904,
      "SmolLM2-1.7B": 1_711_376_384,
      "135M": 134_515_008,
      "8B": 8.19e9,
    };
    const request = async (url: unknown) =>
      Response.json({
        ...MODEL_INFO,
        safetensors: { total: Object.entries(totals).find(([name]) => String(url).includes(name))?.[1] },
      });
    const data = { kind: "chat", rows: { training: 450, heldOut: 50, bad: 0 }, size: 1e5 } as const;
    const offered = [{ gpuModel: "card", gpuMemoryMiB: gigabytes * 1024 }];
    return planRecipe({ data, offered, ...more }, { request });
  };

  for (const [gigabytes, name, bits] of [
    [24, "Qwen3-4B", 16],
    [15, "Qwen3-4B", 4],
    [11, "Qwen3-1.7B", 4],
    [8, "SmolLM2-1.7B", 16],
    [6, "SmolLM2-1.7B", 4],
  ] as const)
    it(`a card of ${gigabytes} GB gets ${name} in ${bits} bits, which fits`, async () => {
      const { model, parameters, warnings } = await planFor(gigabytes);
      assert.deepEqual([model.id.includes(name), parameters.bits, warnings], [true, bits, []]);
    });

  it("loads a named model in 4 bits if it does not fit, unless the user has said 16", async () => {
    const plan = await planFor(24, { model: "org/8B" });
    assert.deepEqual([plan.parameters.bits, plan.resources.gpu, plan.warnings], [4, "1x 18GB+", []]);
    assert.equal(plan.resources.capability, "6.0");
    const { files } = await recipeTaskOf({ ...plan, name: "a", data: { kind: "chat", digest: "1" } });
    assert.match(files["requirements.txt"] ?? "", /^transformers==.*^bitsandbytes==/ms);
    const fixed = await planFor(24, { model: "org/8B", typed: { bits: "16" } });
    assert.deepEqual([fixed.parameters.bits, fixed.warnings.length], [16, 1]);
    assert.match((await planFor(15, { typed: { bits: "16" } })).model.id, /Qwen3-1.7B/);
  });
});

it("parameters are checked against their types and the recipe", () => {
  assert.deepEqual(parametersOf(chat, { learningRate: "1e-3" }), { ...chat.defaults, learningRate: 0.001 });
  for (const epochs of ["1.5", "0", "", "two"])
    assert.throws(() => parametersOf(chat, { epochs }), /whole number from 1/);
  assert.throws(() => parametersOf(RECIPES["image-classifier"], { loraRank: 4 }), /has no LoRA rank/);
  assert.throws(() => parametersOf(chat, { bits: "8" }), /must be 4 or 16, not "8"/);
  assert.throws(() => parametersOf(chat, { validationPercent: "" }), /from 0 to 50/);
});

it("a run from before a parameter existed resumes with its default, and with no other value", () => {
  assert.deepEqual(changesSince({}, { BITS: "16", VALIDATION_PERCENT: "10" }), []);
  assert.deepEqual(changesSince({}, { BITS: "4" }), ["number of bits"]);
});

describe("a model", () => {
  const hub = (more = {}, status = 200) => ({
    request: async () => Response.json({ ...MODEL_INFO, ...more }, { status }),
  });

  it("is pinned to its commit", async () =>
    assert.deepEqual(await lookUpModel(chat, "hf://org/m@v1", hub()), {
      id: "org/m",
      commit: COMMIT,
      weights: 5,
      warnings: [],
    }));

  it("needs no answer from the Hub if it is a default, but heeds a refusal", async () => {
    const silent = { request: () => Promise.reject(new TypeError("Failed to fetch")) };
    for (const recipe of Object.values(RECIPES))
      assert.match((await lookUpModel(recipe, recipe.models.small, silent)).commit ?? "", /^[0-9a-f]{40}$/);
    for (const name of ["org/m", `${chat.models.small}@v2`, RECIPES["image-classifier"].models.small])
      await assert.rejects(lookUpModel(chat, name, silent), /does not answer/);
    await assert.rejects(lookUpModel(chat, chat.models.small, hub({}, 401)), /does not exist/);
  });

  it("decides the defaults together with the GPUs, and typed values win", async () => {
    const data = { kind: "chat", rows: { training: 450, heldOut: 50, bad: 0 }, size: 1e5 } as const;
    const settings = async (more: object) => {
      const { epochs, learningRate } = (await planRecipe({ data, ...more }, hub())).parameters;
      return [epochs, learningRate];
    };
    assert.deepEqual(await settings({}), [3, 2e-4]);
    assert.deepEqual(await settings({ model: chat.models.small }), [3, 1e-3]);
    assert.deepEqual(await settings({ gpu: "0" }), [1, 1e-3]);
    assert.deepEqual(await settings({ gpu: "0", typed: { epochs: "3", learningRate: "2e-4" } }), [3, 2e-4]);
  });

  it("may be misspelled if the Hub refuses it, and only a token that was sent is blamed", async () => {
    await assert.rejects(lookUpModel(chat, "org/m", hub({}, 403)), /does not exist.*spelling/);
    const login = { endpoint: "https://hub.example", token: "secret" };
    await assert.rejects(lookUpModel(chat, "org/m", { ...hub({}, 403), login }), /your token.*spelling/);
  });

  it("is refused if the recipe cannot train it", async () => {
    await assert.rejects(
      lookUpModel(chat, "org/m", hub({ config: { architectures: ["BertModel"] } })),
      /not a causal/,
    );
    await assert.rejects(lookUpModel(chat, "org/m", hub({ siblings: [] })), /safetensors/);
    await assert.rejects(lookUpModel(RECIPES["image-classifier"], "org/m", hub()), /no image processor/);
    await assert.rejects(lookUpModel(chat, "org/m", hub({}, 401)), /does not exist/);
    await assert.rejects(lookUpModel(chat, "../m", hub()), /not the name of a model/);
  });
});

for (const kind of ["chat", "labelled-text", "labelled-images"] as const)
  it(`the folder for ${kind} has a valid task file, whose variables the scripts read`, async () => {
    const { task, files } = await recipeTaskOf({
      name: "a",
      data: { kind, digest: "9f86d081884c" },
      model: { id: "org/m", commit: COMMIT },
      parameters: recipeFor(kind).defaults,
      resources: { duration: "1h" },
    });
    const { env, inputs } = parseTaskFile(renderRecipeTask(task), "task.yaml");
    assert.deepEqual([env, inputs], [task.env, task.inputs]);
    for (const [, module] of Object.values(files)
      .join("\n")
      .matchAll(/^from (\w+) import/gm))
      assert.equal(`${module}.py` in files, `${module}.py` in RECIPE_SOURCES, module);
    assert.equal(task.env.USE_HUB_KERNELS, "0");
    for (const [name, value] of Object.entries(task.env)) {
      assert.ok(!isSecret(name, value), name);
      assert.ok(
        /^(RECIPE|HF_|USE_HUB_|OMP_|TORCH_)/.test(name) || Object.values(files).join().includes(`"${name}"`),
        name,
      );
    }
  });
