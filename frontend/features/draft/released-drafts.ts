import type { RecordFormat } from "@dekuper/client/internal";
import { stringify } from "yaml";
import { browserStore } from "../storage/browser-store.ts";
import { readKeptRecord } from "../storage/kept-record.ts";
import { type Draft, newDraft } from "./draft.ts";
import { gpuText } from "./edit.ts";
import type { ExampleName } from "./examples.ts";
import { withSecretsApart } from "./secrets.ts";

/** A draft saved by Dekuper 0.1.0, with the raw form values for each template. It is never modified, so it needs no backup. */
interface ReleasedDraft {
  readonly template: string;
  readonly forms: Readonly<Record<string, Readonly<Record<string, string>>>>;
  readonly files?: readonly File[];
}

const TYPED: RecordFormat<Omit<ReleasedDraft, "files">> = {
  name: "draft",
  version: 1,
  fields: { template: "string", forms: "object" },
};
const PLACES: Readonly<Record<string, ExampleName>> = {
  batch: "Shell",
  pytorch: "Script",
  container: "Image",
};
const stored = browserStore<ReleasedDraft>("drafts");

/** Converts the unsubmitted drafts that Dekuper 0.1.0 saved, and returns them with the name of the draft that was open. */
export async function releasedDrafts(): Promise<{
  current?: ExampleName | undefined;
  drafts: Partial<Record<ExampleName, Draft>>;
}> {
  const old = {
    template: "",
    forms: {},
    ...(await stored.get("next")),
    ...readKeptRecord(TYPED, "dekuper.draft.2"),
  };
  const drafts = Object.entries(PLACES).flatMap(([template, name]) =>
    template in old.forms ? [[name, converted({ ...old, template })]] : [],
  );
  return { current: PLACES[old.template], drafts: Object.fromEntries(drafts) };
}

/** Returns the draft from which Dekuper 0.1.0 ordered a run. */
export async function releasedDraftOf(taskId: string): Promise<Draft | undefined> {
  const old = await stored.get(taskId);
  return old && converted(old);
}

function converted({ template, forms, files = [] }: ReleasedDraft): Draft {
  const form: Record<string, string> = Object.fromEntries(
    Object.entries(forms[template] ?? {}).filter(([, text]) => text.trim() !== ""),
  );
  const { name, image, script = "", workers, cpu, memory, storage, isolation, budget } = form;
  const [duration, prepaid, idle] = [form.duration, form.prepaid, form.idle].map((text) =>
    text?.replaceAll(" ", ""),
  );
  const texts: Draft["texts"] = template === "pytorch" ? { "train.py": script } : {};
  const inputs = [...new Set([...Object.keys(texts), ...files.map((file) => file.name)])];
  const gpu = gpuText({ count: Number(form.gpus) || 0, model: form.gpuModel ?? "" });
  const file = {
    name,
    template,
    image,
    command: template === "pytorch" ? undefined : script,
    inputs: inputs.length > 0 ? inputs : undefined,
    env: form.env?.trim().split(/\s*\n\s*/),
    network: form.network?.split(/[\s,]+/).filter(Boolean),
    resources: { gpu, cpu, memory, storage, isolation, duration },
    workers,
    budget,
    prepaid,
    idle,
    output: form.maxOutput && { maxSize: form.maxOutput },
  };
  return withSecretsApart(
    newDraft({
      yaml: stringify(file, { lineWidth: 0 }),
      texts,
      files: files.map((blob) => ({ path: blob.name, blob })),
    }),
  );
}
