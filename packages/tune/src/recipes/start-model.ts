/** Understands a folder from which a training starts: a whole Transformers model, a LoRA adapter, or both. */
import { DekuperError } from "@dekuper/protocol";
import type { EarlierTraining } from "../dataset/check.ts";
import { type ModelInfo, maxTokensOf } from "./base-model.ts";
import { parsed } from "./tuned-run.ts";

/** Where the task has that folder's files. */
export const START_FOLDER = "start-model";
/** The files that a recipe may load. A checkpoint's optimizer state, for one, is not uploaded. */
export const MODEL_FILE: RegExp =
  /^(?:[^/]+\.(?:json|txt|jinja|model)|(?:adapter_)?model[^/]*\.safetensors|1_Pooling\/config\.json)$/;
export const CONFIG_FILES: readonly string[] = ["config.json", "adapter_config.json"];

export interface ModelFolder {
  /** What the user calls it. */
  readonly name: string;
  /** Changes whenever the files do. */
  readonly version: string;
  /** In bytes, by path. */
  readonly sizes: ReadonlyMap<string, number>;
  /** Returns an empty text for a missing file. */
  read(path: string): Promise<string>;
  /** The text of the `dataset.json` of the run that made the model. */
  readonly dataset?: string | undefined;
}

export interface StartModel extends Pick<ModelFolder, "name" | "version"> {
  /** The model on Hugging Face from which it descends, as `ORG/NAME` with an optional `@REVISION`. */
  readonly origin: string | undefined;
  /** Unset if the folder has only an adapter, which then needs `origin`. */
  readonly whole?: { readonly info: ModelInfo; readonly maxTokens: number | undefined };
  /** Set if the folder has an adapter. */
  readonly loraRank?: number;
  readonly earlier: EarlierTraining;
}

const HUB_NAME = /^\w[\w.-]*(\/\w[\w.-]*)?$/;

/** Throws `USAGE`. */
export async function startModelOf({
  name,
  version,
  sizes,
  read,
  dataset,
}: ModelFolder): Promise<StartModel> {
  const refuse = (why: string, hint: string): Error =>
    new DekuperError("USAGE", `${name} ${why}.`, { hint, details: { field: "model" } });
  const [config, adapter, tokenizer] = await Promise.all(
    [...CONFIG_FILES, "tokenizer_config.json"].map(async (path) => parsed(await read(path))),
  );
  if (!config && !adapter)
    throw refuse(
      "has no readable config.json or adapter_config.json",
      "Name a result of `dekuper tune`, or a folder that Transformers or PEFT has saved.",
    );
  const isLora =
    adapter?.peft_type === "LORA" && adapter.task_type === "CAUSAL_LM" && Number.isInteger(adapter.r);
  if (adapter && !(isLora && sizes.has("adapter_model.safetensors")))
    throw refuse(
      "is not a language model's LoRA adapter with safetensors weights",
      "Merge it into its base model, and name that folder.",
    );
  const { trainedKeys } = parsed(dataset) ?? {};
  const isClassifier = /Classification/.test(String(config?.architectures));
  const facts = {
    name,
    version,
    ...(adapter && { loraRank: adapter.r as number }),
    earlier: {
      labels: isClassifier ? Object.values(config.id2label ?? {}).map(String) : [],
      trainedKeys: typeof trainedKeys === "string" ? trainedKeys : undefined,
    },
  };
  if (!config) {
    const { base_model_name_or_path: base, revision } = adapter;
    if (HUB_NAME.test(base ?? "")) return { ...facts, origin: revision ? `${base}@${revision}` : base };
    throw refuse(
      "is an adapter whose base model is not on Hugging Face",
      "Copy the base model's files into that folder.",
    );
  }
  const bytes = [...sizes].reduce(
    (sum, [path, size]) => sum + (/^model.*\.safetensors$/.test(path) ? size : 0),
    0,
  );
  const info = {
    config: {
      ...config,
      tokenizer_config: { chat_template: (await read("chat_template.jinja")) || tokenizer?.chat_template },
    },
    safetensors: { total: Math.round(bytes / (/16/.test(config.dtype ?? config.torch_dtype ?? "") ? 2 : 4)) },
    siblings: [...sizes.keys()].map((rfilename) => ({ rfilename })),
  };
  const [, origin = ""] = /^base_model: (\S+)$/m.exec(await read("README.md")) ?? [];
  return {
    ...facts,
    origin: HUB_NAME.test(origin) ? origin : undefined,
    whole: { info, maxTokens: maxTokensOf(config, tokenizer) },
  };
}
