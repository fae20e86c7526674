import { shellQuote } from "@dekuper/protocol";
import type { DataKind } from "../dataset/roles.ts";

const USES: Readonly<Record<DataKind, readonly [task: string, packages: string, call: string]>> = {
  chat: ["text-generation", "", '{"role": "user", "content": "Hello"}], **settings'],
  text: ["text-generation", "", '"The", max_new_tokens=64'],
  "labelled-text": ["text-classification", "", '"Your text", truncation=True'],
  "labelled-images": ["image-classification", " torchvision", '"photo.jpg"'],
};

/** The same arguments as in conversation.py. */
const CHAT_SETTINGS = [
  'template = {"enable_thinking": False}',
  'settings = {"max_new_tokens": 64, "tokenizer_encode_kwargs": template}',
];

/** The same quantization as in base_model.py. */
const FOUR_BIT_SETTINGS = [
  'nf4 = {"bnb_4bit_quant_type": "nf4", "bnb_4bit_use_double_quant": True}',
  'base = {"quantization_config": BitsAndBytesConfig(load_in_4bit=True, **nf4)}',
];

export const isDataKind = (kind: unknown): kind is DataKind =>
  typeof kind === "string" && Object.hasOwn(USES, kind);

/** Writes any text as a Python string that cannot steer a terminal or reorder its line. */
const pythonString = (text: string): string =>
  JSON.stringify(text).replace(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (sign) => `\\U${sign.codePointAt(0)?.toString(16).padStart(8, "0")}`,
  );

export interface UsageOptions {
  /** The system message with which a chat model was trained. */
  readonly system?: string | undefined;
  /** The folder has a whole language model, not an adapter. */
  readonly isMerged?: boolean;
  /** The precision of the base model that an adapter has corrected. */
  readonly bits?: number | undefined;
}

/** Returns the Python that loads a tuned model from a folder. The client writes it, because users must never paste a provider's code. */
export function usageOf(
  kind: DataKind,
  folder: string,
  { system, isMerged, bits }: UsageOptions = {},
): string {
  const [task, packages, call] = USES[kind];
  const isAdapter = task === "text-generation" && !isMerged;
  const isQuantized = isAdapter && bits === 4;
  const hasSystem = kind === "chat" && system !== undefined;
  const lines = [
    `# pip install "transformers>=5" torch${isAdapter ? " peft" : packages}${isQuantized ? " bitsandbytes" : ""}`,
    `from transformers import ${isQuantized ? "BitsAndBytesConfig, " : ""}pipeline`,
    `path = ${pythonString(folder)}`,
    isQuantized ? FOUR_BIT_SETTINGS : [],
    `model = pipeline("${task}", path${isAdapter ? ", tokenizer=path" : ""}${isQuantized ? ", model_kwargs=base" : ""})`,
    kind === "chat" ? CHAT_SETTINGS : [],
    hasSystem ? `system = {"role": "system", "content": ${pythonString(system)}}` : [],
    `print(model(${kind === "chat" ? "[" : ""}${hasSystem ? "system, " : ""}${call}))`,
  ];
  return `${lines.flat().join("\n")}\n`;
}

export interface GgufExport {
  readonly name: string;
  readonly kind: DataKind;
  readonly quantization: string;
  /** The folder has the system message as `system.txt`. */
  readonly hasSystem: boolean;
  /** No Modelfile can give the prompt that was trained. */
  readonly isOllamaUnfit?: boolean;
}

export const ggufFileOf = ({ name, quantization }: GgufExport): string =>
  `${name}-${quantization.toUpperCase()}.gguf`;

/** Returns the shell lines that run an exported GGUF file in llama.cpp and in Ollama, with the prompt that was trained. */
export function ggufUsageOf(exported: GgufExport, folder: string): string {
  const { name, kind, hasSystem, isOllamaUnfit } = exported;
  const file = ggufFileOf(exported);
  const lines = [
    folder === "." ? [] : `cd ${shellQuote(folder)}`,
    kind === "chat"
      ? `llama-cli -m ${file} --reasoning off${hasSystem ? " -sysf system.txt" : ""}`
      : `llama-completion -m ${file} -no-cnv -n 64 -p The`,
    isOllamaUnfit ? [] : `ollama create ${name} && ollama run ${name}`,
  ];
  return `${lines.flat().join("\n")}\n`;
}
