import type { LeaseJournal } from "../journal/leases.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { fetchedFor, type Owned } from "../store/pins.ts";
import type { FetchedTree } from "./worker.ts";

interface Keeping {
  readonly blobs: Pick<BlobStore, "add" | "sync">;
  readonly journal: Pick<LeaseJournal, "find" | "recordFetched">;
}

/** Gives a lease the trees of its finished downloads. Of calls at the same time, one counts. */
export async function keepFetched(
  { blobs, journal }: Keeping,
  lease: Owned,
  trees: readonly FetchedTree[],
): Promise<void> {
  const countOf = () => journal.find(lease)?.fetched?.length;
  const before = countOf();
  for (const { parts } of trees) await blobs.add(fetchedFor(lease), parts);
  await blobs.sync(fetchedFor(lease));
  if (countOf() === before)
    journal.recordFetched(
      lease,
      trees.map(({ root }) => root),
    );
}
