/**
 * Garbage-collects the file copies that orders store in this browser. An active run always keeps its copy. A finished run
 * needs its copy only to be run again, so the newest are retained up to a size limit. If any run record is unreadable,
 * nothing is deleted.
 */
import type { LocalRun } from "@dekuper/client/internal/runs";
import type { Hex } from "viem";
import { browserStore } from "../storage/browser-store.ts";
import { readRunsOfAllMarkets } from "../storage/stored-runs.ts";
import type { Draft } from "./draft.ts";

export interface EncryptedDraft {
  readonly text: Uint8Array;
  /** The hash that identifies the draft's stored set of files. */
  readonly files: Hex;
  readonly sources?: Draft["sources"];
  /** When the draft was stored, in Unix milliseconds. Dekuper 0.2.0 and older wrote neither this nor `bytes`. */
  readonly sealedAt?: number;
  /** The total size of the draft's files. */
  readonly bytes?: number;
}

export const encryptedDraftStore = browserStore<EncryptedDraft>("drafts");
export const fileSetStore = browserStore<Draft["files"]>("drafts");
/** The name of the Web Lock that must be held to add or delete a stored copy. */
export const COPIES_LOCK = "dekuper.copies";

/** Maximum total size of the copies retained for finished runs. The newest copy is retained whatever its size. */
const MAX_RETAINED_BYTES = 2 ** 30;
/** How long a stored draft is retained without a run, since the user may still be confirming the order. */
const UNORDERED_DRAFT_TTL_MS = 24 * 3_600_000;

/** The state of the runs that use a stored draft, or `none` if no run was created from it. */
export type DraftUsage = "active" | "ended" | "none";

/** Returns the file sets to retain: all those of active runs, and the newest of finished runs that fit in `keptBytes`. */
export function fileSetsToRetain(
  drafts: readonly (Pick<EncryptedDraft, "files" | "sealedAt" | "bytes"> & { readonly use: DraftUsage })[],
  keptBytes = MAX_RETAINED_BYTES,
): Set<Hex> {
  const needed = new Set(drafts.flatMap(({ files, use }) => (use === "active" ? files : [])));
  const ended = drafts.filter(({ use }) => use === "ended");
  let room = keptBytes;
  for (const [at, { files, bytes = 0 }] of ended
    .sort((one, other) => (other.sealedAt ?? 0) - (one.sealedAt ?? 0))
    .entries()) {
    if (needed.has(files) || (bytes > room && at > 0)) continue;
    needed.add(files);
    room = Math.max(0, room - bytes);
  }
  return needed;
}

/** Deletes the drafts of cancelled orders, and the file copies that no draft needs. */
export const deleteUnneededCopies = (now = Date.now()): Promise<void> =>
  navigator.locks.request(COPIES_LOCK, async () => {
    const uses = await readDraftUsage();
    if (uses === undefined) return;
    const drafts = [];
    for (const key of await encryptedDraftStore.keysStartingWith("sealed ")) {
      const draft = await encryptedDraftStore.get(key);
      if (draft === undefined) return; // the read failed, so it is unsafe to delete more
      const isYoung = now - (draft.sealedAt ?? 0) < UNORDERED_DRAFT_TTL_MS;
      const use = uses.get(key.slice("sealed ".length)) ?? (isYoung ? "active" : "none");
      if (use === "none") await encryptedDraftStore.delete(key);
      drafts.push({ ...draft, use });
    }
    const needed = fileSetsToRetain(drafts);
    for (const key of await fileSetStore.keysStartingWith("files 0x"))
      if (!needed.has(key.slice("files ".length) as Hex)) await fileSetStore.delete(key);
  });

/** Deletes the stored drafts of runs that are being deleted, with their files, unless another run has the same. */
export async function deleteDraftsOf(runs: readonly Pick<LocalRun, "id" | "origin">[]): Promise<void> {
  const ids = new Set(runs.map(({ id }) => id));
  const others = (await readRunsOfAllMarkets())?.filter(({ id }) => !ids.has(id));
  const shared = new Set(others?.map(({ origin }) => origin.draft));
  await navigator.locks.request(COPIES_LOCK, async () => {
    for (const draft of new Set(runs.map(({ origin }) => origin.draft)))
      if (draft && !shared.has(draft)) await encryptedDraftStore.delete(`sealed ${draft}`);
  });
  await deleteUnneededCopies();
}

/** Finds which drafts are in use, from the runs of all markets. Returns undefined if any run is unreadable. */
async function readDraftUsage(): Promise<Map<string, DraftUsage> | undefined> {
  const released = await browserStore<{ readonly draft: Hex }>("drafts").startingWith("order-");
  const uses = new Map<string, DraftUsage>(released.map(({ draft }) => [draft, "ended"]));
  const runs = await readRunsOfAllMarkets();
  if (runs === undefined) return undefined;
  for (const { origin, phase } of runs)
    if (origin.draft && uses.get(origin.draft) !== "active")
      uses.set(origin.draft, phase === "ended" ? "ended" : "active");
  return uses;
}
