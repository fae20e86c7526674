/**
 * The programs that must run on a card: the recipes with each default architecture, the examples, and ordinary scripts. Their
 * models are tiny and random. `npm run test:gpu` runs them on real cards, and the tests in ../cards on imitated ones.
 */
import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { aTaskSpec } from "../../../oracle/test/task-spec.ts";
import { writeFiles } from "../../../packages/protocol/test/scratch.ts";
import { checkData } from "../../../packages/tune/src/entries/data.ts";
import {
  exportTaskOf,
  parametersOf,
  predictTaskOf,
  RECIPES,
  type RecipeTask,
  recipeFor,
  recipeTaskOf,
  type TunedRun,
  writePredictionRows,
} from "../../../packages/tune/src/entries/recipes.ts";
import { folder, jsonl, times } from "../../../packages/tune/test/dataset/checked.ts";
import { root } from "../../lib/run-suite.ts";

/** What run.py runs: `script` in a copy of `folder`, with a tiny model of `architecture` at the path `model`. */
interface Program {
  readonly name: string;
  readonly folder: string;
  readonly script: string;
  readonly usesTorchrun?: boolean;
  /** Older cards skip it. */
  readonly capability?: number;
  readonly architecture?: string;
  readonly model?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** Programs that run one after another, and share an output folder. */
type Chain = readonly Program[];

export interface ListTask {
  /** Its task file, in the project. */
  readonly file: string;
  readonly programs: readonly string[];
}

/** Runs the programs whose names match `only` once more, with other variables, as `name/PROGRAM`. */
export interface Variant {
  readonly name: string;
  readonly only: RegExp;
  readonly env: Readonly<Record<string, string>>;
}

export interface ListOptions {
  /** The hosts of the package index. */
  readonly network?: readonly string[] | undefined;
  /** Selects programs by name. Default: all. */
  readonly only?: RegExp;
  readonly variants?: readonly Variant[];
}

const ARCHITECTURES: Readonly<Record<string, string>> = {
  "Qwen/Qwen3-4B-Instruct-2507": "qwen3",
  "Qwen/Qwen3-1.7B": "qwen3",
  "HuggingFaceTB/SmolLM2-1.7B-Instruct": "llama",
  "HuggingFaceTB/SmolLM2-135M-Instruct": "llama",
  "answerdotai/ModernBERT-base": "modernbert",
  "FacebookAI/xlm-roberta-base": "xlm-roberta",
  "sentence-transformers/all-MiniLM-L6-v2": "bert",
  "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2": "bert",
  "facebook/dinov2-base": "dinov2",
  "microsoft/resnet-18": "resnet",
};

const read = (path: string): string => readFileSync(join(root, path), "utf8");
const own = (name: string): string => read(`test/gpu/programs/${name}`);

/** The requirements of each task. The recipes and the examples pin the newest Transformers. */
const REQUIREMENTS = {
  newest: ["recipes/requirements.txt", "recipes/requirements-4bit.txt", "../../examples/rl/requirements.txt"]
    .map((path) => read(join("packages/python", path)))
    .join(""),
  // Many projects still pin Transformers 4. An older PEFT fails beside the torchao of NVIDIA's image.
  older: "transformers==4.57.1\npeft==0.19.1\n",
} as const;

/** TRL's trainer multiplies matrices in bfloat16. */
const TRL_CAPABILITY = 8;

/** The libraries read these when they are imported, which run.py does once for all programs. */
const SHARED_VARIABLES = {
  HF_HUB_OFFLINE: "1",
  OMP_NUM_THREADS: "1",
  // What pays off in a long run would take a minute here: a pool of compilers, probes of the CPU, and precompiled headers.
  TORCHINDUCTOR_COMPILE_THREADS: "1",
  TORCHINDUCTOR_VEC_ISA_OK: "1",
  TORCHINDUCTOR_CPP_CACHE_PRECOMPILE_HEADERS: "0",
};

const ROWS = 20;
const BITMAP = readFileSync(join(root, "packages/tune/test/dataset/images/plain.bmp"));
const labelOf = (index: number): string => (index % 2 ? "odd" : "even");

const CONVERSATIONS: readonly { prompt: string; answer: string }[] = times(ROWS, (index) => ({
  prompt: `Is ${index} odd?`,
  answer: `${index} is ${labelOf(index)}.`,
}));

const DATA = {
  chat: jsonl(...CONVERSATIONS),
  "text-classifier": jsonl(
    ...times(ROWS, (index) => ({ text: `number ${7 ** index}`, label: labelOf(index) })),
  ),
  "image-classifier": folder(
    Object.fromEntries(
      times(ROWS, (index) => [`${labelOf(index)}/${index}.bmp`, Buffer.from(BITMAP).fill(index, 100)]),
    ),
  ),
} as const;

function architecturesOf({
  models,
  multilingualModels = models,
  mediumModels = [],
}: (typeof RECIPES)["chat"]) {
  const ids = [models, multilingualModels].flatMap(({ usual, small }) => [usual, small]);
  return new Set(
    [...ids, ...mediumModels.map(({ id }) => id)].map(
      (id) => ARCHITECTURES[id] ?? assert.fail(`Add the architecture of ${id} to ${import.meta.filename}.`),
    ),
  );
}

/** Writes the folders that `tune`, `predict` and `export` would upload. */
async function writeRecipe(
  project: string,
  recipe: keyof typeof DATA,
  architecture: string,
  bits?: 4,
): Promise<Chain> {
  const stem = bits ? `${architecture}-4bit` : architecture;
  const appendTo = (step: string) => (path: string, content: string | Uint8Array) => {
    const file = join(project, stem, step, path);
    mkdirSync(dirname(file), { recursive: true });
    appendFileSync(file, content);
  };
  const write = (step: string, { task, files }: RecipeTask): Program => {
    writeFiles(join(project, stem, step), files);
    const [launcher, script = ""] = String(task.command).split(" ");
    const usesTorchrun = launcher === "torchrun";
    return {
      name: `${stem}/${step}`,
      folder: `${stem}/${step}`,
      script,
      usesTorchrun,
      architecture,
      model: "base-model",
      env: task.env,
    };
  };
  const source = DATA[recipe];
  const data = await checkData(source, { append: appendTo("tune") });
  const isChat = recipe === "chat";
  const tune = await recipeTaskOf({
    ...{
      name: stem,
      data,
      model: { id: "base-model", commit: "main" },
      resources: { gpu: 1, duration: "1h" },
    },
    parameters: parametersOf(recipeFor(data.kind), { epochs: 1, bits, ...(isChat && { maxLength: 48 }) }),
  });
  const heldOut = readFileSync(join(project, stem, "tune/data/test.jsonl"), "utf8")
    .trim()
    .split("\n");
  const tuned: TunedRun = {
    ...{ id: stem, name: stem, kind: data.kind, spec: aTaskSpec({ env: tune.task.env }) },
    ...{ columns: undefined, system: undefined, heldOutCount: heldOut.length },
    labels: data.labels.map(({ label }) => label),
    heldOut: heldOut.map((line) => JSON.parse(line)),
  };
  const rows = await writePredictionRows(source as Parameters<typeof writePredictionRows>[0], tuned, {
    append: appendTo("predict"),
  });
  return [
    write("tune", tune),
    write("predict", await predictTaskOf(tuned, { rows, maxTokens: 4 })),
    // A classifier's export is a copy of its files.
    ...(isChat ? [write("export", await exportTaskOf(tuned, {}))] : []),
  ];
}

const select = (chains: readonly Chain[], names: RegExp): Chain[] =>
  chains.map((chain) => chain.filter(({ name }) => names.test(name))).filter((chain) => chain.length > 0);

const vary = (chains: readonly Chain[], { name, only, env }: Variant): Chain[] =>
  select(chains, only).map((chain) =>
    chain.map((program) => ({
      ...program,
      name: `${name}/${program.name}`,
      env: { ...program.env, ...env },
    })),
  );

/** Writes the list into a project's folder, as up to two tasks for one GPU each. */
export async function writePrograms(
  project: string,
  { network, only = /./, variants = [] }: ListOptions,
): Promise<ListTask[]> {
  const script = (name: string, files: Record<string, string>, more: Partial<Program> = {}): Chain => {
    writeFiles(join(project, name), files);
    return [{ name, folder: name, script: Object.keys(files)[0] ?? "", ...more }];
  };
  const example = (name: string, ...files: string[]) =>
    Object.fromEntries(files.map((file) => [file, read(`examples/${name}/${file}`)]));
  const llama = (name: string, env: Record<string, string> = {}): Chain =>
    script(name, { "train.py": own("llama.py") }, { architecture: "llama", model: "model", env });
  const compiled = (device: string): Chain =>
    script(`compile-${device}`, { "train.py": own("compiled.py") }, { env: { COMPILE_ON: device } });

  const recipes: Chain[] = [];
  for (const recipe of Object.values(RECIPES))
    for (const architecture of architecturesOf(recipe))
      for (const bits of recipe.name === "chat" ? ([undefined, 4] as const) : [undefined])
        recipes.push(await writeRecipe(project, recipe.name, architecture, bits));
  const rl = example("rl", "train.py", "cpu_train.py", "cpu_model.py", "cpu_server.py");
  const chains = {
    newest: [
      script(
        "trl",
        { "grpo.py": own("grpo.py"), ...rl },
        { usesTorchrun: true, capability: TRL_CAPABILITY, env: { STEPS: "2" } },
      ),
      ...recipes,
      script("readme", example("fine-tune", "tune.py", "lines.txt"), {
        ...{ architecture: "gpt2", model: "distilbert/distilgpt2" },
        env: { STEPS: "2" },
      }),
      script("ddp", example("train-ddp", "train.py"), { usesTorchrun: true, env: { STEPS: "10" } }),
      llama("llama-newest"),
    ],
    older: [
      compiled("cuda"),
      compiled("cpu"),
      llama("llama-older"),
      // As in most images of other makers.
      llama("llama-no-compiler", { PATH: "/nowhere" }),
    ],
  };

  writeFiles(project, { "run.py": own("run.py"), "tiny_models.py": own("tiny_models.py") });
  return (["newest", "older"] as const).flatMap((name) => {
    const plan = [select(chains[name], only), ...variants.map((one) => vary(chains[name], one))].flat();
    const programs = plan.flat();
    if (programs.length === 0) return [];
    const task = {
      name,
      template: "pytorch",
      setup: `dekuper-install -r ${name}.txt\n. dekuper-activate`,
      command: `python3 run.py ${name}.json`,
      inputs: [
        "run.py",
        "tiny_models.py",
        `${name}.json`,
        `${name}.txt`,
        ...new Set(programs.map(({ folder }) => folder)),
      ],
      env: SHARED_VARIABLES,
      network,
      resources: { gpu: 1, duration: "30m" },
    };
    writeFiles(project, {
      [`${name}.json`]: JSON.stringify(plan),
      [`${name}.txt`]: REQUIREMENTS[name],
      [`${name}.yaml`]: JSON.stringify(task), // JSON is YAML.
    });
    return { file: `${name}.yaml`, programs: programs.map((program) => program.name) };
  });
}

/** Writes the data of a short `dekuper tune` with a small pretrained model, and returns that command's words. */
export function writeShortTune(project: string): string[] {
  writeFiles(project, { "odd.json": JSON.stringify(CONVERSATIONS) });
  const settings = ["--model", RECIPES.chat.models.small, "--epochs", "1", "--max-length", "48"];
  return ["tune", "odd.json", ...settings, "--gpu", "1", "--to", "tuned"];
}

/** Returns the results that a log of run.py or of checks.py reports, by name. */
export const resultsIn = (log: string): Map<string, string> =>
  new Map(
    [...log.matchAll(/check (\S+): (passed|failed|skipped)/g)].map(([, name = "", result = ""]) => [
      name,
      result,
    ]),
  );
