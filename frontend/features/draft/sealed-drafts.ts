import type { AccountSigner } from "@dekuper/client/internal/account";
import { type SpendingKey, taskKeyOf } from "@dekuper/client/internal/account";
import type { LocalRun } from "@dekuper/client/internal/runs";
import { bytesToString, concatBytes, type Hex, sha256, stringToBytes } from "viem";
import { type Draft, sourceOf } from "./draft.ts";
import { legacyDraftOf } from "./older-formats/form-drafts.ts";
import { withPreselectionKnown } from "./preselection.ts";
import { withoutSecrets } from "./secrets.ts";
import { markSourcesUnread } from "./sources.ts";
import { COPIES_LOCK, encryptedDraftStore, fileSetStore } from "./stored-copies.ts";

const keyedHashOf = (key: SpendingKey, value: unknown): Hex =>
  sha256(concatBytes([key.reveal(), stringToBytes(JSON.stringify(value))]));

/**
 * Stores the draft of an order, and returns the hash that identifies it. Its text and secrets are encrypted with the
 * spending key, like the copy at the provider. Orders with identical files share one copy of them.
 */
export async function storeEncryptedDraft(key: SpendingKey, draft: Draft): Promise<Hex> {
  const { yaml, secrets, sweep, duration, resume, sources, start, taskDigest, inferred, fitted, editedHere } =
    draft;
  const open = new Set(withoutSecrets(draft).files);
  const secretFiles = draft.files
    .filter((file) => !open.has(file))
    .map(async ({ path, blob }) => [path, [...new Uint8Array(await blob.arrayBuffer())]]);
  const text = {
    yaml,
    texts: draft.texts,
    secrets,
    sweep,
    duration,
    resume,
    managed: draft.managed,
    recipe: draft.recipe,
    isPreselected: draft.isPreselected ?? false,
    start,
    taskDigest,
    inferred,
    fitted,
    editedHere,
    files: await Promise.all(secretFiles),
  };
  const files = keyedHashOf(
    key,
    [...open].map(({ path, blob }) => [path, blob.size, (blob as File).lastModified]),
  );
  const name = keyedHashOf(key, [text, files]);
  const { bytes: sealed } = await taskKeyOf(key, name).seal(stringToBytes(JSON.stringify(text)));
  // Files without a source cannot be picked again, so they do not count towards the size limit that evicts copies.
  const bytes = [...open].reduce((sum, { path, blob }) => sum + (sourceOf(draft, path) ? blob.size : 0), 0);
  await navigator.locks.request(COPIES_LOCK, async () => {
    if ((await fileSetStore.get(`files ${files}`)) === undefined)
      await fileSetStore.put(`files ${files}`, [...open]);
    await encryptedDraftStore.put(`sealed ${name}`, {
      text: sealed,
      files,
      sources,
      bytes,
      sealedAt: Date.now(),
    });
  });
  return name;
}

/** Loads and decrypts a stored draft. Returns undefined if it is missing, or if none of the keys can decrypt it. */
export async function readEncryptedDraft(
  keys: readonly SpendingKey[],
  name: Hex,
): Promise<Draft | undefined> {
  const record = await encryptedDraftStore.get(`sealed ${name}`);
  const opened =
    record &&
    (await Promise.any(keys.map((key) => taskKeyOf(key, name).open(record.text))).catch(() => undefined));
  if (record === undefined || opened === undefined) return undefined;
  const text: Omit<Draft, "files"> & { files: [string, number[]][] } = JSON.parse(bytesToString(opened));
  const secretFiles = text.files.map(([path, bytes]) => ({ path, blob: new Blob([Uint8Array.from(bytes)]) }));
  const copy = await fileSetStore.get(`files ${record.files}`);
  const draft = { ...text, sources: record.sources, files: [...(copy ?? []), ...secretFiles] };
  return copy === undefined ? markSourcesUnread(draft, () => true) : draft;
}

/**
 * Returns the draft of a run that this browser ordered. It tries all keys, because a draft is encrypted with the current
 * key even when a former key places the order.
 */
export async function draftOfRun(
  access: AccountSigner,
  { id, origin }: Pick<LocalRun, "id" | "origin">,
): Promise<Draft | undefined> {
  const keys = [access, ...access.otherKeys].map(({ key }) => key);
  const draft = await (origin.draft === undefined
    ? legacyDraftOf(id)
    : readEncryptedDraft(keys, origin.draft));
  return draft && withPreselectionKnown(draft);
}
