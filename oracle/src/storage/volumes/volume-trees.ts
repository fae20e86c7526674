import { type Digest, newestSaves } from "@dekuper/protocol";
import type { BlobStore } from "../chunks/blob-store.ts";
import { digestOfPin, volumePinPrefix } from "../chunks/pins.ts";
import type { LeaseJournal } from "../journal/leases.ts";
import type { VolumeHistoryEntry, VolumeHistoryStore, VolumeRef } from "./save-store.ts";
import type { VolumeStore } from "./volume-store.ts";

export interface VolumeTreesDeps {
  readonly volumes: Pick<VolumeStore, "find" | "saves">;
  readonly blobs: Pick<BlobStore, "add" | "pins" | "drop" | "sync" | "bytesOf">;
  readonly journal: Pick<LeaseJournal, "find">;
  /** Returns the current time, in Unix milliseconds. */
  readonly now: () => number;
}

type VolumeOrCacheRef = VolumeRef & { readonly isNamed: boolean };

/** A superseded save is retained for this long after it was last read, so that a transfer to another node can finish. */
const RETAIN_AFTER_READ_MS = 60_000;

/** Pins the file trees of volumes and caches in the blob store, and releases them once they are no longer needed. */
export class VolumeTrees {
  private readonly deps: VolumeTreesDeps;
  private readonly saves: VolumeHistoryStore;
  private readonly turns = new Map<string, Promise<unknown>>();

  constructor(deps: VolumeTreesDeps) {
    this.deps = deps;
    this.saves = deps.volumes.saves;
  }

  /** Tells whether the run behind a history entry is still active, and so may save the volume again. */
  isOpen(line: VolumeHistoryEntry): boolean {
    const record = this.deps.journal.find(line);
    return (
      record?.isClosed === false && record.result === undefined && (record.round?.number ?? 1) === line.round
    );
  }

  /** Pins a tree for the volume, taking its chunks from the pin `from`. Then calls `record`, and drops superseded trees. */
  keep(
    volume: VolumeOrCacheRef,
    tree: { readonly root: Digest; readonly from: string } | undefined,
    record: () => void,
  ) {
    return this.inTurn(volume, async (): Promise<void> => {
      if (tree !== undefined) {
        await this.deps.blobs.add(volumePinPrefix(volume) + tree.root, [], [tree.from]);
        await this.deps.blobs.sync(volumePinPrefix(volume) + tree.root);
      }
      record();
      await this.dropSuperseded(volume);
    });
  }

  /** Drops a volume's trees that are not needed by a future merge, a running lease or a transfer. */
  release(volume: VolumeOrCacheRef): Promise<void> {
    return this.inTurn(volume, () => this.dropSuperseded(volume));
  }

  private async dropSuperseded(volume: VolumeOrCacheRef): Promise<void> {
    const { volumes, blobs, now } = this.deps;
    const pins = await blobs.pins(volumePinPrefix(volume));
    const lines = this.saves.linesOf(volume);
    const newest = newestSaves(lines.filter(({ number }) => number > 0));
    const staying = lines.filter((line) => newest.includes(line) || this.isOpen(line));
    for (const line of lines) if (!staying.includes(line)) this.saves.remove(volume, line.line);
    const kept = volumes.find(volume.consumer, volume.id);
    const roots = volume.isNamed ? staying.map(({ number, root }) => number > 0 && root) : [kept?.root];
    const isRead = (readAt: number) =>
      volume.isNamed && kept !== undefined && now() - readAt < RETAIN_AFTER_READ_MS;
    await blobs.drop(
      pins.filter(({ name, readAt }) => !roots.includes(digestOfPin(name)) && !isRead(readAt)),
    );
    if (volume.isNamed && (pins.length > 1 || staying.length < lines.length))
      this.saves.measure(volume, await blobs.bytesOf([volumePinPrefix(volume)]));
  }

  /** Serializes work on a volume. A tree is pinned before it is recorded, so no cleanup may run in between. */
  private inTurn(volume: VolumeOrCacheRef, work: () => Promise<void>): Promise<void> {
    const name = volumePinPrefix(volume);
    const done = (this.turns.get(name) ?? Promise.resolve()).then(work);
    const turn: Promise<unknown> = done
      .catch(() => undefined)
      .then(() => this.turns.get(name) === turn && this.turns.delete(name));
    this.turns.set(name, turn);
    return done;
  }
}
