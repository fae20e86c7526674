/** Builds a recipe's task folder. With the `data` folder that `checkData` writes, it is a task like any other. */

import { ACTIVATE, INSTALLER } from "@dekuper/project/command";
import type { TaskFile } from "@dekuper/protocol";
import { Document, isScalar } from "yaml";
import type { CheckedData } from "../dataset/check.ts";
import type { BaseModel } from "./base-model.ts";
import {
  PARAMETER_NAMES,
  type ParameterValues,
  RECIPE_PARAMETERS,
  type RecipeName,
  type RecipeParameter,
  recipeFor,
} from "./recipes.ts";
import { START_FOLDER, type StartModel } from "./start-model.ts";
import { usageOf } from "./usage.ts";

const MODULES: Readonly<Record<RecipeName, readonly string[]>> = {
  chat: ["conversation.py", "base_model.py"],
  "text-classifier": ["classifier.py", "label_scores.py", "linear_head.py", "pooling.py"],
  "image-classifier": ["classifier.py", "label_scores.py", "linear_head.py", "images.py"],
};

export interface RecipeOrder {
  readonly name: string;
  readonly data: Pick<CheckedData, "kind" | "digest">;
  readonly model: Pick<BaseModel, "id" | "commit">;
  /** Its files are in the task's folder `START_FOLDER`, unless they come `from` an address such as run://NAME/model. */
  readonly start?: (Pick<StartModel, "version"> & { readonly from?: string }) | undefined;
  readonly parameters: ParameterValues;
  readonly resources: TaskFile["resources"];
  /** The hosts of the package index, which only a local pip can name. Without them, the pod may reach all public hosts. */
  readonly indexHosts?: readonly string[] | undefined;
}

export interface RecipeTask {
  readonly task: TaskFile & { readonly env: Readonly<Record<string, string>> };
  /** The text of the folder's other files, by name. */
  readonly files: Readonly<Record<string, string>>;
}

export async function recipeTaskOf({
  name,
  data,
  model,
  start,
  parameters,
  resources,
  indexHosts = ["*"],
}: RecipeOrder): Promise<RecipeTask> {
  const recipe = recipeFor(data.kind);
  const { RECIPE_SOURCES } = await import("./sources.ts");
  const shared = [
    ...MODULES[recipe.name],
    "training.py",
    "validation.py",
    "report.py",
    "precision.py",
    "progress.py",
  ];
  const files = {
    "train.py": RECIPE_SOURCES[`${recipe.name.replace("-", "_")}.py`] as string,
    ...Object.fromEntries(shared.map((file) => [file, RECIPE_SOURCES[file] as string])),
    "requirements.txt": `${RECIPE_SOURCES["requirements.txt"]}${parameters.bits === 4 ? RECIPE_SOURCES["requirements-4bit.txt"] : ""}`,
    "usage.txt": usageOf(data.kind, ".", { bits: parameters.bits }),
  };
  const values = PARAMETER_NAMES.filter((one) => one in parameters).map((one) => [
    RECIPE_PARAMETERS[one].variable,
    String(parameters[one]),
  ]);
  const weights = {
    from: `hf://${model.id}@${model.commit}`,
    to: "base-model",
    // Many repositories have the same weights in several formats.
    include: ["*.json", "*.txt", "*.jinja", "*.model", "model*.safetensors"],
    // A sentence embedding model declares its pooling in 1_Pooling/config.json.
    exclude:
      recipe.name === "text-classifier"
        ? ["*/*/*", "*/*.txt", "*/*.model", "*/*.safetensors", "*/tokenizer.json"]
        : ["*/*"],
  };
  return {
    files,
    task: {
      name,
      template: "pytorch",
      setup: `${INSTALLER} -r requirements.txt\n${ACTIVATE}\n`,
      command: "torchrun train.py",
      inputs: [
        ...[...Object.keys(files), "data"].map((from) => ({ from })),
        ...(start ? [start.from ? { from: start.from, to: START_FOLDER } : { from: START_FOLDER }] : []),
        ...(model.commit ? [weights] : []),
      ],
      env: {
        ...Object.fromEntries(values),
        MODEL: model.id,
        ...(model.commit && { MODEL_REVISION: model.commit }),
        ...(start && { START_VERSION: start.version }),
        RECIPE: recipe.name,
        DATA_VERSION: data.digest,
        HF_HUB_OFFLINE: "1",
        USE_HUB_KERNELS: "0",
        // Threads that spin starve each other on shared cores.
        OMP_WAIT_POLICY: "PASSIVE",
        TORCH_CPP_LOG_LEVEL: "ERROR",
      },
      network: [...indexHosts],
      resources,
      grace: "2m",
      // A recipe that diverges delivers its best earlier weights, or fails by itself.
      allow: ["diverged"],
    },
  };
}

/** Writes the folder's `task.yaml`, with a comment at each parameter. */
export function renderRecipeTask(task: TaskFile): string {
  const inputs = task.inputs?.map((input) => (Object.keys(input).length === 1 ? input.from : input));
  const document = new Document({ ...task, inputs });
  const explain = (path: readonly (string | number)[], comment: string): void => {
    const node = document.getIn(path, true);
    if (isScalar(node)) node.comment = ` ${comment}`;
  };
  for (const { variable, about } of Object.values(RECIPE_PARAMETERS)) explain(["env", variable], about);
  explain(["env", "MODEL"], "change it in `inputs` too");
  explain(["network", 0], "for the packages");
  return document.toString({ lineWidth: 0 });
}

/** Names what keeps a task from using the checkpoint of an earlier run, given the variables of both. */
export function changesSince(
  earlier: Readonly<Record<string, string>>,
  now: Readonly<Record<string, string>>,
): string[] {
  const { epochs: _, ...fixed } = RECIPE_PARAMETERS;
  const fields: Pick<RecipeParameter, "variable" | "title" | "implied">[] = [
    { variable: "DATA_VERSION", title: "data" },
    { variable: "MODEL_REVISION", title: "model" },
    { variable: "START_VERSION", title: "model" },
    ...Object.values(fixed),
  ];
  const changed = fields.filter(
    ({ variable, implied }) => (earlier[variable] ?? implied) !== (now[variable] ?? implied),
  );
  return [...new Set(changed.map(({ title }) => title))];
}
