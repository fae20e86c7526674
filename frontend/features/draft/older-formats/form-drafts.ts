import type { RecordFormat } from "@dekuper/client/internal/storage";
import { stringify } from "yaml";
import { browserStore } from "../../storage/browser-store.ts";
import { readStoredRecord } from "../../storage/kept-record.ts";
import { type Draft, newDraft } from "../draft.ts";
import { formatGpuField } from "../edit.ts";
import { withSecretsExtracted } from "../secrets.ts";

/** A draft saved by Dekuper 0.1.0, with the raw form values for each template. It is never modified, so it needs no backup. */
interface LegacyDraft {
  readonly template: string;
  readonly forms: Readonly<Record<string, Readonly<Record<string, string>>>>;
  readonly files?: readonly File[];
}

const LEGACY_DRAFT_FORMAT: RecordFormat<Omit<LegacyDraft, "files">> = {
  name: "draft",
  version: 1,
  fields: { template: "string", forms: "object" },
};
const NAME_BY_TEMPLATE: Readonly<Record<string, string>> = {
  batch: "Shell",
  pytorch: "Script",
  container: "Image",
};
const legacyDraftStore = browserStore<LegacyDraft>("drafts");

/** Converts the unsubmitted drafts that Dekuper 0.1.0 saved, and returns them with the name of the draft that was open. */
export async function readLegacyDrafts(): Promise<{
  current?: string | undefined;
  drafts: Partial<Record<string, Draft>>;
}> {
  const old = {
    template: "",
    forms: {},
    ...(await legacyDraftStore.get("next")),
    ...readStoredRecord(LEGACY_DRAFT_FORMAT, "dekuper.draft.2"),
  };
  const drafts = Object.entries(NAME_BY_TEMPLATE).flatMap(([template, name]) =>
    template in old.forms ? [[name, convertLegacyDraft({ ...old, template })]] : [],
  );
  return { current: NAME_BY_TEMPLATE[old.template], drafts: Object.fromEntries(drafts) };
}

/** Returns the draft from which Dekuper 0.1.0 ordered a run. */
export async function legacyDraftOf(taskId: string): Promise<Draft | undefined> {
  const old = await legacyDraftStore.get(taskId);
  return old && convertLegacyDraft(old);
}

function convertLegacyDraft({ template, forms, files = [] }: LegacyDraft): Draft {
  const form: Record<string, string> = Object.fromEntries(
    Object.entries(forms[template] ?? {}).filter(([, text]) => text.trim() !== ""),
  );
  const { name, image, script = "", workers, cpu, memory, storage, isolation, budget } = form;
  const [duration, prepaid, idle] = [form.duration, form.prepaid, form.idle].map((text) =>
    text?.replaceAll(" ", ""),
  );
  const texts: Draft["texts"] = template === "pytorch" ? { "train.py": script } : {};
  const inputs = [...new Set([...Object.keys(texts), ...files.map((file) => file.name)])];
  const gpu = formatGpuField({ count: Number(form.gpus) || 0, model: form.gpuModel ?? "" });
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
  return withSecretsExtracted(
    newDraft({
      yaml: stringify(file, { lineWidth: 0 }),
      texts,
      files: files.map((blob) => ({ path: blob.name, blob })),
    }),
  );
}
