/**
 * Saves drafts so that they survive a reload. Text goes to localStorage and files to IndexedDB, while secrets are stored
 * separately, encrypted with the spending key. A tab never overwrites a draft that another tab is editing: it saves its
 * changes under a new name.
 */
import { type SpendingKey, taskKeyOf } from "@dekuper/client/internal/account";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { bytesToHex, bytesToString, type Hex, hexToBytes, sha256, stringToBytes } from "viem";
import { browserStore } from "../storage/browser-store.ts";
import { deleteStoredRecord, readStoredRecord, storeRecord } from "../storage/kept-record.ts";
import { readText, storageKeysStartingWith, storeText } from "../storage/kept-text.ts";
import { type Draft, type DraftSource, newDraft, sourceOf } from "./draft.ts";
import { isStart, STARTS } from "./examples.ts";
import { readLegacyDrafts } from "./older-formats/form-drafts.ts";
import { withPreselectionKnown } from "./preselection.ts";
import { withoutCheckedData } from "./recipe.ts";
import { withoutSecrets, withSecretsExtracted } from "./secrets.ts";

/**
 * The name under which a draft is saved. Each way to start has its own draft. Shared links and earlier runs open as `Opened`,
 * and an edited `Opened` draft first moves to `Previous`. A second tab's copy gets a number, as in `Script 2`.
 */
export type DraftName = string;

const CURRENT_DRAFT_KEY = "dekuper.draft.3";
const storageKeyOf = (name: DraftName): string => `${CURRENT_DRAFT_KEY}.${name}`;
/** The stored format of a draft's text. It lives in localStorage, because a reload cancels pending IndexedDB writes. */
const DRAFT_TEXT_FORMAT: RecordFormat<Omit<Draft, "files" | "secrets">> = {
  name: "draft",
  version: 1,
  fields: {
    yaml: "string",
    texts: "object",
    sources: "array?",
    start: "string?",
    taskDigest: "string?",
    inferred: "object?",
    recipe: "object?",
    editedHere: "array?",
    sweep: "string?",
    onlyFailed: "boolean?",
    duration: "string?",
    fitted: "object?",
    resume: "string?",
    managed: "object?",
    isPreselected: "boolean?",
    note: "string?",
    isEdited: "boolean?",
  },
};
const draftFileStore = browserStore<Draft["files"]>("drafts");
/** The sources of each draft. They are written after the files, so the copy of any source found here is complete. */
const draftSourceStore = browserStore<Pick<DraftSource, "name" | "addedAt" | "handle">[]>("drafts");

/** This tab's view of a stored draft, used to detect changes made by other tabs. */
interface CachedDraft {
  /** The serialized draft, as this tab last read or wrote it. */
  readonly text: string | undefined;
  /** True if another tab was editing the draft when this tab opened it. */
  readonly isTaken: boolean;
  /** The full draft, including its secrets. Set once this tab has saved it. */
  readonly draft?: Draft;
  /** The files and sources that are already in IndexedDB, used to skip unnecessary writes. */
  readonly stored?: readonly unknown[];
}
const draftCache = new Map<DraftName, CachedDraft>();
/** The drafts that this tab has written. It holds a Web Lock on each until the tab is closed. */
const lockedDrafts = new Set<DraftName>();

function lockDraft(name: DraftName): void {
  if (lockedDrafts.has(name)) return;
  lockedDrafts.add(name);
  void navigator.locks.request(storageKeyOf(name), { mode: "shared" }, () => new Promise(() => undefined));
}

/** Tells whether a change in this tab would overwrite another tab's work. */
function isUsedByAnotherTab(name: DraftName): boolean {
  const { text, isTaken = false } = draftCache.get(name) ?? {};
  return isTaken || text !== readText(storageKeyOf(name));
}

/** Returns the name of the draft that is open in this tab, after setting it if `name` is given. It survives a reload. */
function tabDraftName(name?: DraftName): DraftName | undefined {
  try {
    if (name !== undefined) sessionStorage.setItem(CURRENT_DRAFT_KEY, name);
    return sessionStorage.getItem(CURRENT_DRAFT_KEY) ?? undefined;
  } catch {
    return undefined; // storage is blocked
  }
}

function markOpen(name: DraftName): void {
  storeText(CURRENT_DRAFT_KEY, name);
  tabDraftName(name);
}

/** The names of the drafts of release 0.1.0, which are known once a draft has been opened. */
let legacyNames: readonly DraftName[] = [];
/** Marks such a draft as deleted, because its own record is only ever read. */
const deletionKeyOf = (name: DraftName): string => `${storageKeyOf(name)}.deleted`;

export function draftNames(): DraftName[] {
  const stored = storageKeysStartingWith(storageKeyOf("")).map((slot) => slot.slice(storageKeyOf("").length));
  const others = [...stored, ...draftCache.keys()].filter(
    (name) => !name.includes(".") && readText(storageKeyOf(name)),
  );
  const legacy = legacyNames.filter((name) => !readText(deletionKeyOf(name)));
  return [...new Set([...Object.keys(STARTS), ...[...others, ...legacy].sort()])];
}

/** Loads a draft and decrypts its secrets with `key`. Without a name, it opens the most recently used draft, or else the one for data. */
export async function openDraft(wanted?: DraftName, key?: SpendingKey): Promise<readonly [DraftName, Draft]> {
  const released = await readLegacyDrafts();
  legacyNames = Object.keys(released.drafts);
  const last = [tabDraftName(), readText(CURRENT_DRAFT_KEY), released.current].find(
    (one) => one !== undefined && draftNames().includes(one),
  );
  const name = wanted ?? last ?? "Data";
  const legacy = released.drafts[name];
  const draft =
    (await readStoredDraft(name, key)) ??
    (legacy && withPreselectionKnown(legacy)) ??
    STARTS[isStart(name) ? name : "Script"].draft;
  if (draft.isEdited && name === tabDraftName() && !isUsedByAnotherTab(name)) lockDraft(name);
  if (wanted !== undefined) markOpen(name);
  return [name, draft];
}

async function readStoredDraft(name: DraftName, key?: SpendingKey): Promise<Draft | undefined> {
  const own = draftCache.get(name)?.draft;
  if (own !== undefined && !isUsedByAnotherTab(name)) return own;
  const { held = [] } = await navigator.locks.query();
  const isTaken =
    held.filter((lock) => lock.name === storageKeyOf(name)).length > Number(lockedDrafts.has(name));
  const [text, record] = [
    readText(storageKeyOf(name)),
    readStoredRecord(DRAFT_TEXT_FORMAT, storageKeyOf(name)),
  ];
  draftCache.set(name, { text, isTaken });
  if (record === undefined) return undefined;
  const [files = [], stored = [], hidden] = await Promise.all([
    draftFileStore.get(`files of ${name}`),
    draftSourceStore.get(`sources of ${name}`),
    key && readSecrets(name, key),
  ]);
  const sources = record.sources?.map((source) => {
    const found = stored.find((one) => one.name === source.name && one.addedAt === source.addedAt);
    return {
      ...source,
      handle: found?.handle,
      isUnread: source.isUnread || !found || found.handle !== undefined,
    };
  });
  const draft = newDraft({
    ...record,
    sources,
    files,
    secrets: hidden?.secrets ?? {},
    texts: { ...record.texts, ...hidden?.texts },
  });
  draftCache.set(name, { text, isTaken, stored: indexedDbItemsOf(draft) });
  return withPreselectionKnown(draft);
}

/** Returns the files to copy into IndexedDB. Files whose source has a handle can be reread from disk instead. */
const filesToCopy = (draft: Draft): Draft["files"] =>
  draft.files.filter(({ path }) => !sourceOf(draft, path)?.handle);

const indexedDbItemsOf = (draft: Draft): unknown[] => [
  ...filesToCopy(draft),
  ...(draft.sources ?? []).map(({ name, addedAt }) => `${name} ${addedAt}`),
];

/** Saves a draft without its secrets, and marks it as open. Returns its name, which is new if another tab uses `wanted`. */
export function saveDraft(wanted: DraftName, draft: Draft): DraftName {
  const name = isUsedByAnotherTab(wanted) ? nextUnusedName(wanted) : wanted;
  // A reload can cancel the write of the files, so a recipe's data is checked again instead.
  const open = withoutSecrets(withoutCheckedData(draft));
  const { files: _, secrets: __, sources, ...text } = open;
  const [before, stored] = [draftCache.get(name)?.stored, indexedDbItemsOf(open)];
  storeRecord(DRAFT_TEXT_FORMAT, storageKeyOf(name), {
    ...text,
    isPreselected: draft.isPreselected ?? false,
    sources: sources?.map((source) => ({ ...source, handle: undefined })),
  });
  draftCache.set(name, { text: readText(storageKeyOf(name)), isTaken: false, draft, stored });
  if (before?.length !== stored.length || stored.some((part, at) => part !== before[at])) {
    void draftFileStore.put(`files of ${name}`, filesToCopy(open));
    void draftSourceStore.put(
      `sources of ${name}`,
      (sources ?? []).map(({ name, addedAt, handle }) => ({ name, addedAt, handle })),
    );
  }
  markOpen(name);
  lockDraft(name);
  return name;
}

function nextUnusedName(name: DraftName): DraftName {
  for (let number = 2; ; number++) {
    const next = `${name.replace(/ \d+$/, "")} ${number}`;
    if (readText(storageKeyOf(next)) === undefined) return next;
  }
}

/** Deletes a draft with its secrets and file copies, unless another tab is editing it. */
export async function deleteDraft(name: DraftName): Promise<void> {
  if (isUsedByAnotherTab(name)) return;
  deleteStoredRecord(DRAFT_TEXT_FORMAT, storageKeyOf(name));
  storeText(secretsStorageKeyOf(name), undefined);
  if (legacyNames.includes(name)) storeText(deletionKeyOf(name), "true");
  draftCache.delete(name);
  await Promise.all([
    draftFileStore.delete(`files of ${name}`),
    draftSourceStore.delete(`sources of ${name}`),
  ]);
}

/** Saves and opens a draft that came from a shared link or an earlier run. Returns its name. */
export async function saveImportedDraft(draft: Draft): Promise<DraftName> {
  const before = await readStoredDraft("Opened");
  if (!isUsedByAnotherTab("Opened")) {
    await readStoredDraft("Previous");
    const previous = before?.isEdited && saveDraft("Previous", before);
    if (previous) storeText(secretsStorageKeyOf(previous), readText(secretsStorageKeyOf("Opened")));
    storeText(secretsStorageKeyOf("Opened"), undefined); // a stranger's link must not inherit the secrets
  }
  return saveDraft("Opened", draft);
}

type DraftSecrets = Pick<Draft, "secrets" | "texts">;
const secretsStorageKeyOf = (name: DraftName): string => `${storageKeyOf(name)}.secrets`;
const SECRETS_SALT = sha256(stringToBytes("secrets of drafts"));

/** Saves the secrets and credential files of this tab's draft, encrypted with the spending key. */
export async function saveSecrets(name: DraftName, key: SpendingKey): Promise<void> {
  const { draft } = draftCache.get(name) ?? {};
  if (draft === undefined) return;
  const open = withoutSecrets(draft);
  const texts = Object.entries(draft.texts).filter(([path]) => !Object.hasOwn(open.texts, path));
  const secrets = Object.entries(withSecretsExtracted(draft).secrets).filter(([name]) =>
    open.yaml.includes(name),
  );
  const hidden: DraftSecrets = { secrets: Object.fromEntries(secrets), texts: Object.fromEntries(texts) };
  const { bytes } = await taskKeyOf(key, SECRETS_SALT).seal(stringToBytes(JSON.stringify(hidden)));
  if (draftCache.get(name)?.draft !== draft || isUsedByAnotherTab(name)) return;
  storeText(secretsStorageKeyOf(name), secrets.length + texts.length > 0 ? bytesToHex(bytes) : undefined);
}

/** Decrypts a draft's stored secrets. Returns undefined if there are none, or if they were encrypted with another key. */
async function readSecrets(name: DraftName, key: SpendingKey): Promise<DraftSecrets | undefined> {
  const text = readText(secretsStorageKeyOf(name));
  const open = async () =>
    JSON.parse(bytesToString(await taskKeyOf(key, SECRETS_SALT).open(hexToBytes(text as Hex))));
  return text === undefined ? undefined : open().catch(() => undefined);
}
