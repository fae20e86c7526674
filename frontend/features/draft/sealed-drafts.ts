import type { AccountSigner } from "@dekuper/client/internal";
import { type RunRecord, type SpendingKey, taskKeyOf } from "@dekuper/client/internal";
import { bytesToString, concatBytes, type Hex, sha256, stringToBytes } from "viem";
import { type Draft, sourceOf } from "./draft.ts";
import { releasedDraftOf } from "./released-drafts.ts";
import { withoutSecrets } from "./secrets.ts";
import { withUnread } from "./sources.ts";
import { COPIES_LOCK, fileSets, sealedDrafts } from "./stored-copies.ts";

const nameOf = (key: SpendingKey, value: unknown): Hex =>
  sha256(concatBytes([key.reveal(), stringToBytes(JSON.stringify(value))]));

/**
 * Stores the draft of an order, and returns the hash that identifies it. Its text and secrets are encrypted with the
 * spending key, like the copy at the provider. Orders with identical files share one copy of them.
 */
export async function sealDraft(key: SpendingKey, draft: Draft): Promise<Hex> {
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
    start,
    taskDigest,
    inferred,
    fitted,
    editedHere,
    files: await Promise.all(secretFiles),
  };
  const files = nameOf(
    key,
    [...open].map(({ path, blob }) => [path, blob.size, (blob as File).lastModified]),
  );
  const name = nameOf(key, [text, files]);
  const { bytes: sealed } = await taskKeyOf(key, name).seal(stringToBytes(JSON.stringify(text)));
  // Files without a source cannot be picked again, so they do not count towards the size limit that evicts copies.
  const bytes = [...open].reduce((sum, { path, blob }) => sum + (sourceOf(draft, path) ? blob.size : 0), 0);
  await navigator.locks.request(COPIES_LOCK, async () => {
    if ((await fileSets.get(`files ${files}`)) === undefined) await fileSets.put(`files ${files}`, [...open]);
    await sealedDrafts.put(`sealed ${name}`, { text: sealed, files, sources, bytes, sealedAt: Date.now() });
  });
  return name;
}

/** Loads and decrypts a stored draft. Returns undefined if it is missing, or if none of the keys can decrypt it. */
export async function unsealDraft(keys: readonly SpendingKey[], name: Hex): Promise<Draft | undefined> {
  const record = await sealedDrafts.get(`sealed ${name}`);
  const opened =
    record &&
    (await Promise.any(keys.map((key) => taskKeyOf(key, name).open(record.text))).catch(() => undefined));
  if (record === undefined || opened === undefined) return undefined;
  const text: Omit<Draft, "files"> & { files: [string, number[]][] } = JSON.parse(bytesToString(opened));
  const secretFiles = text.files.map(([path, bytes]) => ({ path, blob: new Blob([Uint8Array.from(bytes)]) }));
  const copy = await fileSets.get(`files ${record.files}`);
  const draft = { ...text, sources: record.sources, files: [...(copy ?? []), ...secretFiles] };
  return copy === undefined ? withUnread(draft, () => true) : draft;
}

/**
 * Returns the draft of a run that this browser ordered. It tries all keys, because a draft is encrypted with the current
 * key even when a former key places the order.
 */
export function draftOf(
  access: AccountSigner,
  { id, origin }: Pick<RunRecord, "id" | "origin">,
): Promise<Draft | undefined> {
  const keys = [access, ...access.otherKeys].map(({ key }) => key);
  return origin.draft === undefined ? releasedDraftOf(id) : unsealDraft(keys, origin.draft);
}
