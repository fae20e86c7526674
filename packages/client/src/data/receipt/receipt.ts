/**
 * A receipt proves to somebody without the task's key which files a run's providers have signed. It has no signature of
 * its own: each entry hashes into a root that the provider's signed statement commits to. docs/reference/receipts.md specifies it.
 */

import type { LeaseRef, ResultStatement, SigningDomain } from "@dekuper/protocol";
import {
  type DeliveryProof,
  filesRoot,
  leafOf,
  type ManifestEntry,
  manifestRoot,
  provenRoot,
  type ResultShare,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { workerFolder } from "../layout.ts";
import { OUTPUT_PREFIX } from "../sink.ts";

export interface Receipt extends SigningDomain {
  /** One for each provider that has signed its files. */
  readonly results: readonly ReceiptResult[];
  /** The leases that the run has moved away from or lost. Only the payer vouches for this list. */
  readonly earlierLeases: readonly LeaseRef[];
  /** The lab's shared folders that the task could read. Nobody has signed their contents, and only the payer vouches for the list. */
  readonly sharedFolders?: readonly string[] | undefined;
}

export interface ReceiptResult extends ResultShare {
  readonly statement: ResultStatement;
  readonly signature: Hex;
  readonly proof: DeliveryProof;
  readonly workers: readonly WorkerManifest[];
}

export interface WorkerManifest {
  readonly entries: readonly ManifestEntry[];
  /** The leaves of the entries that the receipt does not reveal. */
  readonly withheld: readonly string[];
}

/** A file or symlink that a receipt reveals. */
export interface SignedEntry extends ManifestEntry {
  /** The path in the result folder, such as `output/worker-1/model.pt`. */
  readonly name: string;
  readonly rank: number;
}

export const rankOf = (
  result: { readonly site: number; readonly workers: readonly unknown[] },
  position: number,
): number => result.site * result.workers.length + position;

export const outputFolderOf = (rank: number): string => OUTPUT_PREFIX + workerFolder(rank);

export function* signedEntries({ results }: Receipt): Generator<SignedEntry> {
  for (const result of results)
    for (const [position, { entries }] of result.workers.entries()) {
      const rank = rankOf(result, position);
      for (const entry of entries) yield { ...entry, rank, name: outputFolderOf(rank) + entry.path };
    }
}

/** Tells whether a result's entries are exactly those that its statement commits to. */
export function matchesStatement(result: ReceiptResult): boolean {
  const roots = result.workers.map(({ entries, withheld }) =>
    manifestRoot([...entries.map(leafOf), ...withheld]),
  );
  return provenRoot(result.statement.delivery, result.proof) === filesRoot(result, roots);
}

/** Returns a receipt that reveals only some of the entries, and is still valid. */
export function revealOnly(receipt: Receipt, isRevealed: (name: string, rank: number) => boolean): Receipt {
  const results = receipt.results.map((result) => ({
    ...result,
    workers: result.workers.map(({ entries, withheld }, position) => {
      const rank = rankOf(result, position);
      const groups = Map.groupBy(entries, ({ path }) => isRevealed(outputFolderOf(rank) + path, rank));
      const hidden = (groups.get(false) ?? []).map(leafOf);
      return { entries: groups.get(true) ?? [], withheld: [...withheld, ...hidden].sort() };
    }),
  }));
  return { ...receipt, results };
}
