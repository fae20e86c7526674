import type { RecordFormat } from "@dekuper/client";
import { browserStore } from "../storage/browser-store.ts";
import { keepRecord, readKeptRecord } from "../storage/kept-record.ts";
import { keepText, readText } from "../storage/kept-text.ts";
import { type Draft, newDraft } from "./draft.ts";
import { EXAMPLES, type ExampleName } from "./examples.ts";
import { releasedDrafts } from "./released-drafts.ts";
import { withoutSecrets } from "./secrets.ts";

/** Each example has a draft of its own. Links and earlier runs go to `Opened`, and what the user has changed there to `Previous`. */
export type DraftName = ExampleName | "Opened" | "Previous";

export const isExample = (name: DraftName): name is ExampleName => name in EXAMPLES;

const CURRENT = "dekuper.draft.3";
/** The text is in localStorage, because a reload cancels unfinished writes to IndexedDB. */
const TEXT: RecordFormat<Omit<Draft, "files" | "secrets">> = {
  name: "draft",
  version: 1,
  fields: {
    yaml: "string",
    texts: "object",
    sweep: "string?",
    duration: "string?",
    fitted: "object?",
    resume: "string?",
    note: "string?",
    isEdited: "boolean?",
  },
};
const keptFiles = browserStore<Draft["files"]>("drafts");
/** The drafts with their secrets, until the page is closed. */
const held = new Map<DraftName, Draft>();
/** The files as this page has last stored them. */
const written = new Map<DraftName, Draft["files"]>();

export function draftNames(): DraftName[] {
  return [
    ...(Object.keys(EXAMPLES) as ExampleName[]),
    ...(["Opened", "Previous"] as const).filter((name) => readText(`${CURRENT}.${name}`)),
  ];
}

/** Opens a draft. Default: the one that was open last. */
export async function openDraft(wanted?: DraftName): Promise<readonly [DraftName, Draft]> {
  const released = await releasedDrafts();
  const name =
    wanted ?? draftNames().find((one) => one === readText(CURRENT)) ?? released.current ?? "Script";
  const example = isExample(name) ? name : "Script";
  keepText(CURRENT, name);
  return [name, held.get(name) ?? (await stored(name)) ?? released.drafts[example] ?? EXAMPLES[example]];
}

async function stored(name: DraftName): Promise<Draft | undefined> {
  const text = readKeptRecord(TEXT, `${CURRENT}.${name}`);
  if (text === undefined) return undefined;
  const files = (await keptFiles.get(`files of ${name}`)) ?? [];
  written.set(name, files);
  return newDraft({ ...text, files });
}

/** Keeps a draft over a reload, without its secrets, and makes it the open one. */
export function keepDraft(name: DraftName, draft: Draft): void {
  const { files, secrets: _, ...text } = withoutSecrets(draft);
  const before = written.get(name);
  held.set(name, draft);
  keepText(CURRENT, name);
  keepRecord(TEXT, `${CURRENT}.${name}`, text);
  written.set(name, files);
  if (before?.length !== files.length || files.some((file, at) => file !== before[at]))
    void keptFiles.put(`files of ${name}`, files);
}

/** Makes the draft of a link or of an earlier run the open one. */
export async function keepOpened(draft: Draft): Promise<void> {
  const before = held.get("Opened") ?? (await stored("Opened"));
  if (before?.isEdited) keepDraft("Previous", before);
  keepDraft("Opened", draft);
}
