/** The copies of files that orders have stored. A run needs its copy while it is active, and later only to be run again. */
import { isUnreadableRecord, recordText } from "@dekuper/client/internal";
import type { Hex } from "viem";
import { browserStore } from "../storage/browser-store.ts";
import type { Draft } from "./draft.ts";

export interface SealedDraft {
  readonly text: Uint8Array;
  /** Names its set of files. */
  readonly files: Hex;
  readonly sources?: Draft["sources"];
  /** Unix time, milliseconds. Missing up to release 0.2.0, like `bytes`. */
  readonly sealedAt?: number;
  /** The size of its files. */
  readonly bytes?: number;
}

export const sealedDrafts = browserStore<SealedDraft>("drafts");
export const fileSets = browserStore<Draft["files"]>("drafts");
/** Whoever adds or deletes a copy holds it. */
export const COPIES_LOCK = "dekuper.copies";

/** Size of the copies that stay for runs which have ended. The newest stays whatever its size. */
const KEPT_BYTES = 2 ** 30;
/** Time in which a sealed draft may still get its run, while a question is open. */
const ORDERING_MS = 24 * 3_600_000;

/** What a sealed draft is good for: `none` if no run has come of it. */
export type Use = "active" | "ended" | "none";

/** Returns the sets of files that stay. */
export function neededSets(
  drafts: readonly (Pick<SealedDraft, "files" | "sealedAt" | "bytes"> & { readonly use: Use })[],
  keptBytes = KEPT_BYTES,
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

/** Deletes the drafts of orders that were called off, and the copies that no draft needs. */
export const deleteUnneededCopies = (now = Date.now()): Promise<void> =>
  navigator.locks.request(COPIES_LOCK, async () => {
    const uses = await usesOfDrafts();
    if (uses === undefined) return;
    const drafts = [];
    for (const key of await sealedDrafts.keysStartingWith("sealed ")) {
      const draft = await sealedDrafts.get(key);
      if (draft === undefined) return; // the database has failed, so nobody knows what is needed
      const isYoung = now - (draft.sealedAt ?? 0) < ORDERING_MS;
      const use = uses.get(key.slice("sealed ".length)) ?? (isYoung ? "active" : "none");
      if (use === "none") await sealedDrafts.delete(key);
      drafts.push({ ...draft, use });
    }
    const needed = neededSets(drafts);
    for (const key of await fileSets.keysStartingWith("files 0x"))
      if (!needed.has(key.slice("files ".length) as Hex)) await fileSets.delete(key);
  });

/** Reads the runs of all markets. Undefined if one of them cannot be read. */
async function usesOfDrafts(): Promise<Map<string, Use> | undefined> {
  const released = await browserStore<{ readonly draft: Hex }>("drafts").startingWith("order-");
  const uses = new Map<string, Use>(released.map(({ draft }) => [draft, "ended"]));
  try {
    for (const text of await browserStore<string>("records").all()) {
      const { origin, phase } = recordText.decode(text);
      if (origin.draft && uses.get(origin.draft) !== "active")
        uses.set(origin.draft, phase === "ended" ? "ended" : "active");
    }
  } catch (error) {
    if (!isUnreadableRecord(error)) throw error;
    return undefined;
  }
  return uses;
}
