import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Digest } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { BlobStore } from "../chunks/blob-store.ts";
import {
  downloadPinOf,
  resultPinPrefix,
  savedPinPrefixOfKind,
  uploadPinOf,
  volumePinPrefix,
} from "../chunks/pins.ts";
import type { Database } from "../journal/database.ts";
import type { LeaseJournal } from "../journal/leases.ts";
import type { Row } from "../journal/tables.ts";

interface ChunkMigrationDeps {
  readonly blobs: BlobStore;
  /** The store's folder. */
  readonly dir: string;
  readonly leases: Pick<LeaseJournal, "find">;
  readonly journal: Database;
  readonly volumes: Database;
}

/**
 * Migrates from Dekuper 0.2.0 and older, which stored a database row for each chunk of a lease or volume. It converts the
 * rows into pins and only then deletes them, so it is safe to run again.
 */
export async function migrateChunkRowsToPins({
  blobs,
  dir,
  leases,
  journal,
  volumes,
}: ChunkMigrationDeps): Promise<void> {
  const pin = async (name: string, { digests }: Row): Promise<void> => {
    await blobs.add(name, JSON.parse(String(digests)) as Digest[]);
  };
  const ofLeases = journal.all(
    `SELECT task_id, lease_index, kind, iif(kind = 'input' AND holder = digest, '', holder) AS tree, json_group_array(digest) AS digests
     FROM lease_parts GROUP BY 1, 2, 3, 4`,
  );
  for (const row of ofLeases) {
    const record = leases.find({ taskId: row.task_id as Hex, index: Number(row.lease_index) });
    const [kind, tree] = [
      row.kind as "spec" | "input" | "output" | "checkpoint" | "delivery",
      row.tree as Digest,
    ];
    if (record === undefined) continue;
    if (kind === "input")
      await pin(record.fetched?.includes(tree) ? downloadPinOf(record) : uploadPinOf(record), row);
    else
      await pin(
        (kind === "delivery"
          ? resultPinPrefix(record, record.round?.number)
          : savedPinPrefixOfKind(record, kind)) + tree,
        row,
      );
  }
  const ofVolumes = volumes.all(
    `SELECT consumer, id, is_named, root, json_group_array(digest) AS digests
     FROM volumes JOIN volume_parts ON volume = number GROUP BY number`,
  );
  for (const row of ofVolumes) {
    const volume = { consumer: row.consumer as Address, id: row.id as Hex, isNamed: row.is_named === 1 };
    await pin(volumePinPrefix(volume) + (row.root ?? "inputs"), row);
  }
  if (ofLeases.length + ofVolumes.length > 0) {
    await blobs.sync("");
    journal.run("DELETE FROM lease_parts");
    volumes.run("DELETE FROM volume_parts");
  }
  for (const ending of ["", "-wal", "-shm"]) rmSync(join(dir, `index.sqlite${ending}`), { force: true });
}
