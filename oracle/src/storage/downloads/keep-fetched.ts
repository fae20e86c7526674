import type { BlobStore } from "../chunks/blob-store.ts";
import { type ConsumerLease, downloadPinOf } from "../chunks/pins.ts";
import type { LeaseJournal } from "../journal/leases.ts";
import type { FetchedTree } from "./input-download.ts";

interface PinDownloadsDeps {
  readonly blobs: Pick<BlobStore, "add" | "sync">;
  readonly journal: Pick<LeaseJournal, "find" | "recordFetched">;
}

/** Pins a lease's finished downloads, and records them in the state database. Concurrent calls record them only once. */
export async function pinDownloadsForLease(
  { blobs, journal }: PinDownloadsDeps,
  lease: ConsumerLease,
  trees: readonly FetchedTree[],
): Promise<void> {
  const countOf = () => journal.find(lease)?.fetched?.length;
  const before = countOf();
  for (const { parts } of trees) await blobs.add(downloadPinOf(lease), parts);
  await blobs.sync(downloadPinOf(lease));
  if (countOf() === before)
    journal.recordFetched(
      lease,
      trees.map(({ root }) => root),
    );
}
