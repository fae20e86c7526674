/** Looks a model up on Hugging Face, so that one which a recipe cannot train is refused before payment. */

import { describeHubRefusal, type HubLogin } from "@dekuper/client/internal/tasks";
import {
  DekuperError,
  HUGGING_FACE_URL,
  isDekuperError,
  type Message,
  msg,
  onCommandLine,
} from "@dekuper/protocol";
import type { CheckedData } from "../dataset/check.ts";
import { describeLanguage, isForeign } from "../dataset/language.ts";
import { quoted } from "../dataset/problems.ts";
import { RECIPES, type Recipe } from "./recipes.ts";
import { parsed } from "./tuned-run.ts";

const MODEL_NAME = /^(?:hf:\/\/|https:\/\/huggingface\.co\/)?(\w[\w.-]*(?:\/\w[\w.-]*)?)\/?(?:@([\w./-]+))?$/;
const REQUEST_TIMEOUT_MS = 20_000;
const TEMPLATE_FILE = "chat_template.jinja";

export interface BaseModel {
  readonly id: string;
  /** Unset if the weights come from a folder. */
  readonly commit?: string | undefined;
  /** The number of its parameters. */
  readonly weights: number;
  /** The longest input that it can read, if that is known. */
  readonly maxTokens?: number | undefined;
  readonly warnings: readonly string[];
}

/** The provider downloads a model, so the default ones also work where the Hub does not answer the client. */
const KNOWN_MODELS: readonly (Omit<BaseModel, "warnings"> & { readonly language?: string })[] = [
  {
    id: "HuggingFaceTB/SmolLM2-135M-Instruct",
    commit: "12fd25f77366fa6b3b4b768ec3050bf629380bac",
    weights: 134_515_008,
    maxTokens: 8192,
    language: "en",
  },
  {
    id: "answerdotai/ModernBERT-base",
    commit: "8949b909ec900327062f0ebf497f51aef5e6f0c8",
    weights: 149_655_232,
    maxTokens: 8192,
    language: "en",
  },
  {
    id: "sentence-transformers/all-MiniLM-L6-v2",
    commit: "1110a243fdf4706b3f48f1d95db1a4f5529b4d41",
    weights: 22_713_728,
    maxTokens: 512,
    language: "en",
  },
  {
    id: "FacebookAI/xlm-roberta-base",
    commit: "e73636d4f797dec63c3081bb6ed5c7b0bb3f2089",
    weights: 278_885_778,
    maxTokens: 512,
  },
  {
    id: "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
    commit: "e8f8c211226b894fcb81acc59f3b34ba3efd5f42",
    weights: 117_654_272,
    maxTokens: 512,
  },
  { id: "facebook/dinov2-base", commit: "f9e44c814b77203eaa57a6bdbbd535f21ede1415", weights: 86_580_480 },
  { id: "microsoft/resnet-18", commit: "65a5785d9156231087c481e0c7dd33a5ff6f7e3e", weights: 11_699_112 },
];

export interface ModelInfo {
  readonly sha?: string;
  readonly pipeline_tag?: string;
  readonly config?: {
    readonly architectures?: string[];
    readonly auto_map?: object;
    readonly quantization_config?: object;
    readonly tokenizer_config?: { readonly chat_template?: unknown };
  };
  readonly cardData?: { readonly language?: unknown };
  readonly safetensors?: { readonly total?: number };
  readonly siblings?: readonly { readonly rfilename: string }[];
}

export interface LookupOptions {
  readonly login?: HubLogin | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly request?: typeof fetch | undefined;
  /** What the model must be able to read. */
  readonly data?: Partial<Pick<CheckedData, "kind" | "language" | "conversations">>;
}

function unfitness(
  { name }: Recipe,
  { config, siblings = [], safetensors, pipeline_tag: tag }: ModelInfo,
): string | undefined {
  const has = (pattern: RegExp): boolean => siblings.some(({ rfilename }) => pattern.test(rfilename));
  if (!has(/^config\.json$/) || !has(/^model[^/]*\.safetensors$/) || !safetensors?.total)
    return "is not a whole Transformers model with safetensors weights";
  if (config?.quantization_config) return "is quantized";
  if (name === "image-classifier")
    return has(/^preprocessor_config\.json$/) && !/speech|audio|text|detection/.test(tag ?? "")
      ? undefined
      : "has no image processor for classification";
  if (!has(/^(tokenizer\.json|vocab\.(txt|json))$/)) return "has no tokenizer for text";
  const isCausal = /CausalLM|LMHeadModel/.test(String(config?.architectures)) || tag === "image-text-to-text";
  return name === "chat" && !isCausal ? "is not a causal language model" : undefined;
}

async function fetchInfo(
  id: string,
  revision: string,
  { login, signal, request = fetch }: LookupOptions,
): Promise<ModelInfo> {
  const url = `${login?.endpoint ?? HUGGING_FACE_URL}/api/models/${id}/revision/${encodeURIComponent(revision)}`;
  const until = AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const refuse = (why: string, hint: Message, retryable = false): Error =>
    new DekuperError("INPUT_MISSING", `The model ${id}: ${why}.`, {
      hint,
      retryable,
      details: { field: "model" },
    });
  // The cause is left out, because it may quote the token.
  const unreachable = (): never => {
    signal?.throwIfAborted();
    throw refuse("Hugging Face is busy or does not answer", "Check your connection, and try again.", true);
  };
  const ask = (headers = {}): Promise<Response> =>
    request(url, { headers, signal: until }).catch(unreachable);
  // The Hub refuses an expired token even for a public model.
  let answer = await ask();
  if (!answer.ok && login?.token) answer = await ask({ authorization: `Bearer ${login.token}` });
  if (answer.status === 429 || answer.status >= 500) unreachable();
  if (!answer.ok)
    throw refuse(
      `${describeHubRefusal(answer, Boolean(login?.token))}. Check the name's spelling`,
      msg`Choose another${onCommandLine(" with --model, or log in with `hf auth login`", " model")}.`,
    );
  const info = (await answer.json().catch(unreachable)) as ModelInfo;
  return /^[0-9a-f]{40}$/.test(info.sha ?? "") ? info : unreachable();
}

/** Returns undefined if the file cannot be had. The pod then finds what it would have shown. */
async function fetchText(
  id: string,
  { sha }: ModelInfo,
  path: string,
  { login, signal, request = fetch }: LookupOptions,
): Promise<string | undefined> {
  const url = `${login?.endpoint ?? HUGGING_FACE_URL}/${id}/resolve/${sha}/${path}`;
  const until = AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  try {
    let answer = await request(url, { signal: until });
    if (!answer.ok && login?.token)
      answer = await request(url, { signal: until, headers: { authorization: `Bearer ${login.token}` } });
    return answer.ok ? await answer.text() : undefined;
  } catch {
    signal?.throwIfAborted();
    return undefined;
  }
}

interface TextConfig {
  readonly max_position_embeddings?: unknown;
  readonly n_positions?: unknown;
  readonly text_config?: TextConfig;
}

/** The rule of `max_length_of` in training.py. A tokenizer without a limit states a huge one. */
export function maxTokensOf(
  config?: TextConfig,
  tokenizer?: { readonly model_max_length?: unknown },
): number | undefined {
  const own = config?.text_config ?? config;
  const limits = [own?.max_position_embeddings, own?.n_positions, tokenizer?.model_max_length]
    .map(Number)
    .filter((limit) => Number.isSafeInteger(limit) && limit > 0);
  return limits.length > 0 ? Math.min(...limits) : undefined;
}

/** Returns the template that Transformers would use, or undefined if it cannot be had. */
async function chatTemplateOf(id: string, info: ModelInfo, options: LookupOptions): Promise<unknown> {
  if (info.sha && info.siblings?.some(({ rfilename }) => rfilename === TEMPLATE_FILE))
    return fetchText(id, info, TEMPLATE_FILE, options);
  const own = info.config?.tokenizer_config?.chat_template;
  return Array.isArray(own) ? own.find((one) => one?.name === "default")?.template : own;
}

async function requireFittingTemplate(id: string, info: ModelInfo, options: LookupOptions): Promise<void> {
  const { kind, conversations } = options.data ?? {};
  const source = kind === "chat" ? await chatTemplateOf(id, info, options) : undefined;
  if (typeof source !== "string" || conversations === undefined) return;
  const { templateFaultOf } = await import("./chat-template.ts");
  const fault = templateFaultOf(source, conversations);
  if (fault === undefined) return;
  const isSystemAtFault = templateFaultOf(source, { ...conversations, hasSystem: false }) === undefined;
  throw new DekuperError("USAGE", `The chat template of ${id} cannot render the rows: ${fault}.`, {
    hint: `Choose another model${isSystemAtFault ? ", or move each system message into the user's first one" : ""}.`,
    details: { field: "model" },
  });
}

/** `known` is what the model's card says about its languages. */
function languageWarnings(
  { models, multilingualModels = models }: Recipe,
  id: string,
  known: unknown,
  language?: string,
): string[] {
  if (!isForeign(language) || !/^en(g|glish)?$/i.test(String(known))) return [];
  return [
    `The text is ${describeLanguage(language)}, but ${id} knows only English. A multilingual model such as ${multilingualModels.usual} would do better.`,
  ];
}

export const unfitModelError = ({ models }: Recipe, message: string): Error =>
  new DekuperError("USAGE", message, {
    hint: `Choose a model such as ${models.usual}.`,
    details: { field: "model" },
  });

/** Throws `USAGE` unless the recipe can train this model on the data. */
export async function examineModel(
  recipe: Recipe,
  id: string,
  info: ModelInfo,
  options: LookupOptions,
): Promise<Pick<BaseModel, "weights" | "warnings">> {
  const why = unfitness(recipe, info);
  if (why !== undefined)
    throw unfitModelError(recipe, `The recipe ${recipe.name} cannot train ${id}, which ${why}.`);
  await requireFittingTemplate(id, info, options);
  const warnings = info.config?.auto_map
    ? [
        `${id} brings its own code, which recipes never run. The run fails unless Transformers knows this architecture.`,
      ]
    : [];
  warnings.push(...languageWarnings(recipe, id, info.cardData?.language, options.data?.language));
  return { weights: Number(info.safetensors?.total), warnings };
}

/** `name` is `ORG/NAME`, with an optional `@REVISION`. Throws `USAGE` or `INPUT_MISSING`. */
export async function lookUpModel(
  recipe: Recipe,
  name: string,
  options: LookupOptions = {},
): Promise<BaseModel> {
  const [, id, revision = "main"] = MODEL_NAME.exec(name.trim()) ?? [];
  if (id === undefined)
    throw unfitModelError(recipe, `${quoted(name)} is not the name of a model on Hugging Face.`);
  let info: ModelInfo;
  try {
    info = await fetchInfo(id, revision, options);
  } catch (error) {
    const isDefault = [RECIPES[recipe.name].models, recipe.multilingualModels].some(
      (own) => id === own?.usual || id === own?.small,
    );
    const known = KNOWN_MODELS.find((one) => one.id === id && ["main", one.commit].includes(revision));
    if (!isDefault || known === undefined || !isDekuperError(error) || !error.retryable) throw error;
    const { language, ...model } = known;
    return { ...model, warnings: languageWarnings(recipe, id, language, options.data?.language) };
  }
  const facts = await examineModel(recipe, id, info, options);
  const paths = recipe.defaults.maxLength ? ["config.json", "tokenizer_config.json"] : [];
  const configs = await Promise.all(
    paths.map(async (path) => parsed(await fetchText(id, info, path, options))),
  );
  const maxTokens = maxTokensOf(...configs) ?? KNOWN_MODELS.find((one) => one.id === id)?.maxTokens;
  return { id, commit: info.sha, ...facts, ...(maxTokens && { maxTokens }) };
}
