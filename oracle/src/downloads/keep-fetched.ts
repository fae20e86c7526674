import type { LeaseJournal } from "../journal/leases.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { fetchedFor, type Owned } from "../store/pins.ts";
import type { FetchedTree } from "./worker.ts";

interface Keeping {
  readonly blobs: Pick<BlobStore, "add" | "sync">;
  readonly journal: Pick<LeaseJournal, "find" | "recordFetched">;
}

/** Pins a lease's finished downloads, and records them in the state database. Concurrent calls record them only once. */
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
