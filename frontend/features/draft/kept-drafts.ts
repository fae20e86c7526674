/**
 * Saves drafts so that they survive a reload. Text goes to localStorage and files to IndexedDB, while secrets are stored
 * separately, encrypted with the spending key. A tab never overwrites a draft that another tab is editing: it saves its
 * changes under a new name.
 */
import { type RecordFormat, type SpendingKey, taskKeyOf } from "@dekuper/client/internal";
import { bytesToHex, bytesToString, type Hex, hexToBytes, sha256, stringToBytes } from "viem";
import { browserStore } from "../storage/browser-store.ts";
import { forgetRecord, keepRecord, readKeptRecord } from "../storage/kept-record.ts";
import { keepText, readText, slotsStartingWith } from "../storage/kept-text.ts";
import { type Draft, newDraft, type Source, sourceOf } from "./draft.ts";
import { EXAMPLES, type ExampleName } from "./examples.ts";
import { releasedDrafts } from "./released-drafts.ts";
import { withoutSecrets, withSecretsApart } from "./secrets.ts";

/**
 * The name under which a draft is saved. Each example has its own draft. Shared links and earlier runs open as `Opened`,
 * and an edited `Opened` draft first moves to `Previous`. A second tab's copy gets a number, as in `Script 2`.
 */
export type DraftName = string;

export const isExample = (name: DraftName): name is ExampleName => Object.hasOwn(EXAMPLES, name);

const CURRENT = "dekuper.draft.3";
const slotOf = (name: DraftName): string => `${CURRENT}.${name}`;
/** The stored format of a draft's text. It lives in localStorage, because a reload cancels pending IndexedDB writes. */
const TEXT: RecordFormat<Omit<Draft, "files" | "secrets">> = {
  name: "draft",
  version: 1,
  fields: {
    yaml: "string",
    texts: "object",
    sources: "array?",
    start: "string?",
    taskDigest: "string?",
    inferred: "object?",
    editedHere: "array?",
    sweep: "string?",
    duration: "string?",
    fitted: "object?",
    resume: "string?",
    note: "string?",
    isEdited: "boolean?",
  },
};
const keptFiles = browserStore<Draft["files"]>("drafts");
/** The sources of each draft. They are written after the files, so the copy of any source found here is complete. */
const keptSources = browserStore<Pick<Source, "name" | "addedAt" | "handle">[]>("drafts");

/** This tab's view of a stored draft, used to detect changes made by other tabs. */
interface Known {
  /** The serialized draft, as this tab last read or wrote it. */
  readonly text: string | undefined;
  /** True if another tab was editing the draft when this tab opened it. */
  readonly isTaken: boolean;
  /** The full draft, including its secrets. Set once this tab has saved it. */
  readonly draft?: Draft;
  /** The files and sources that are already in IndexedDB, used to skip unnecessary writes. */
  readonly stored?: readonly unknown[];
}
const known = new Map<DraftName, Known>();
/** The drafts that this tab has written. It holds a Web Lock on each until the tab is closed. */
const claimed = new Set<DraftName>();

function claim(name: DraftName): void {
  if (claimed.has(name)) return;
  claimed.add(name);
  void navigator.locks.request(slotOf(name), { mode: "shared" }, () => new Promise(() => undefined));
}

/** Tells whether a change in this tab would overwrite another tab's work. */
function isShared(name: DraftName): boolean {
  const { text, isTaken = false } = known.get(name) ?? {};
  return isTaken || text !== readText(slotOf(name));
}

/** Returns the name of the draft that is open in this tab, after setting it if `name` is given. It survives a reload. */
function ofThisTab(name?: DraftName): DraftName | undefined {
  try {
    if (name !== undefined) sessionStorage.setItem(CURRENT, name);
    return sessionStorage.getItem(CURRENT) ?? undefined;
  } catch {
    return undefined; // storage is blocked
  }
}

function markOpen(name: DraftName): void {
  keepText(CURRENT, name);
  ofThisTab(name);
}

export function draftNames(): DraftName[] {
  const stored = slotsStartingWith(slotOf("")).map((slot) => slot.slice(slotOf("").length));
  const others = [...stored, ...known.keys()].filter((name) => !name.includes(".") && readText(slotOf(name)));
  return [...new Set([...Object.keys(EXAMPLES), ...others.sort()])];
}

/** Loads a draft and decrypts its secrets with `key`. Without a name, it opens the most recently used draft. */
export async function openDraft(wanted?: DraftName, key?: SpendingKey): Promise<readonly [DraftName, Draft]> {
  const released = await releasedDrafts();
  const last = [ofThisTab(), readText(CURRENT)].find(
    (one) => one !== undefined && draftNames().includes(one),
  );
  const name = wanted ?? last ?? released.current ?? "Script";
  const example = isExample(name) ? name : "Script";
  const draft = (await read(name, key)) ?? released.drafts[example] ?? EXAMPLES[example];
  if (draft.isEdited && name === ofThisTab() && !isShared(name)) claim(name);
  if (wanted !== undefined) markOpen(name);
  return [name, draft];
}

async function read(name: DraftName, key?: SpendingKey): Promise<Draft | undefined> {
  const own = known.get(name)?.draft;
  if (own !== undefined && !isShared(name)) return own;
  const { held = [] } = await navigator.locks.query();
  const isTaken = held.filter((lock) => lock.name === slotOf(name)).length > Number(claimed.has(name));
  const [text, record] = [readText(slotOf(name)), readKeptRecord(TEXT, slotOf(name))];
  known.set(name, { text, isTaken });
  if (record === undefined) return undefined;
  const [files = [], stored = [], hidden] = await Promise.all([
    keptFiles.get(`files of ${name}`),
    keptSources.get(`sources of ${name}`),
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
  known.set(name, { text, isTaken, stored: storedPartsOf(draft) });
  return draft;
}

/** Returns the files to copy into IndexedDB. Files whose source has a handle can be reread from disk instead. */
const copiesIn = (draft: Draft): Draft["files"] =>
  draft.files.filter(({ path }) => !sourceOf(draft, path)?.handle);

const storedPartsOf = (draft: Draft): unknown[] => [
  ...copiesIn(draft),
  ...(draft.sources ?? []).map(({ name, addedAt }) => `${name} ${addedAt}`),
];

/** Saves a draft without its secrets, and marks it as open. Returns its name, which is new if another tab uses `wanted`. */
export function keepDraft(wanted: DraftName, draft: Draft): DraftName {
  const name = isShared(wanted) ? freeNameLike(wanted) : wanted;
  const open = withoutSecrets(draft);
  const { files: _, secrets: __, sources, ...text } = open;
  const [before, stored] = [known.get(name)?.stored, storedPartsOf(open)];
  keepRecord(TEXT, slotOf(name), {
    ...text,
    sources: sources?.map((source) => ({ ...source, handle: undefined })),
  });
  known.set(name, { text: readText(slotOf(name)), isTaken: false, draft, stored });
  if (before?.length !== stored.length || stored.some((part, at) => part !== before[at])) {
    void keptFiles.put(`files of ${name}`, copiesIn(open));
    void keptSources.put(
      `sources of ${name}`,
      (sources ?? []).map(({ name, addedAt, handle }) => ({ name, addedAt, handle })),
    );
  }
  markOpen(name);
  claim(name);
  return name;
}

function freeNameLike(name: DraftName): DraftName {
  for (let number = 2; ; number++) {
    const next = `${name.replace(/ \d+$/, "")} ${number}`;
    if (readText(slotOf(next)) === undefined) return next;
  }
}

/** Deletes a draft with its secrets and file copies, unless another tab is editing it. */
export async function forgetDraft(name: DraftName): Promise<void> {
  if (isShared(name)) return;
  forgetRecord(TEXT, slotOf(name));
  keepText(secretsSlotOf(name), undefined);
  known.delete(name);
  await Promise.all([keptFiles.delete(`files of ${name}`), keptSources.delete(`sources of ${name}`)]);
}

/** Saves and opens a draft that came from a shared link or an earlier run. Returns its name. */
export async function keepOpened(draft: Draft): Promise<DraftName> {
  const before = await read("Opened");
  if (!isShared("Opened")) {
    await read("Previous");
    const previous = before?.isEdited && keepDraft("Previous", before);
    if (previous) keepText(secretsSlotOf(previous), readText(secretsSlotOf("Opened")));
    keepText(secretsSlotOf("Opened"), undefined); // a stranger's link must not inherit the secrets
  }
  return keepDraft("Opened", draft);
}

type Hidden = Pick<Draft, "secrets" | "texts">;
const secretsSlotOf = (name: DraftName): string => `${slotOf(name)}.secrets`;
const SALT = sha256(stringToBytes("secrets of drafts"));

/** Saves the secrets and credential files of this tab's draft, encrypted with the spending key. */
export async function keepSecrets(name: DraftName, key: SpendingKey): Promise<void> {
  const { draft } = known.get(name) ?? {};
  if (draft === undefined) return;
  const open = withoutSecrets(draft);
  const texts = Object.entries(draft.texts).filter(([path]) => !Object.hasOwn(open.texts, path));
  const secrets = Object.entries(withSecretsApart(draft).secrets).filter(([name]) =>
    open.yaml.includes(name),
  );
  const hidden: Hidden = { secrets: Object.fromEntries(secrets), texts: Object.fromEntries(texts) };
  const { bytes } = await taskKeyOf(key, SALT).seal(stringToBytes(JSON.stringify(hidden)));
  if (known.get(name)?.draft !== draft || isShared(name)) return;
  keepText(secretsSlotOf(name), secrets.length + texts.length > 0 ? bytesToHex(bytes) : undefined);
}

/** Decrypts a draft's stored secrets. Returns undefined if there are none, or if they were encrypted with another key. */
async function readSecrets(name: DraftName, key: SpendingKey): Promise<Hidden | undefined> {
  const text = readText(secretsSlotOf(name));
  const open = async () =>
    JSON.parse(bytesToString(await taskKeyOf(key, SALT).open(hexToBytes(text as Hex))));
  return text === undefined ? undefined : open().catch(() => undefined);
}
