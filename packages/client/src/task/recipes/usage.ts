import type { DataKind } from "../dataset/roles.ts";

const USES: Readonly<Record<DataKind, readonly [task: string, packages: string, call: string]>> = {
  chat: ["text-generation", " peft", '[{"role": "user", "content": "Hello"}], max_new_tokens=64'],
  text: ["text-generation", " peft", '"The", max_new_tokens=64'],
  "labelled-text": ["text-classification", "", '"Your text", truncation=True'],
  "labelled-images": ["image-classification", " torchvision", '"photo.jpg"'],
};

export const isDataKind = (kind: unknown): kind is DataKind =>
  typeof kind === "string" && Object.hasOwn(USES, kind);

/** Returns the Python that loads a tuned model from a folder. The client writes it, because users must never paste a provider's code. */
export function usageOf(kind: DataKind, folder: string): string {
  const [task, packages, call] = USES[kind];
  return `# pip install "transformers>=5" torch${packages}
from transformers import pipeline
path = ${JSON.stringify(folder)}
model = pipeline("${task}", path${task === "text-generation" ? ", tokenizer=path" : ""})
print(model(${call}))
`;
}
