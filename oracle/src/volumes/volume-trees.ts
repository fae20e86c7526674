import { type Digest, newestSaves } from "@dekuper/protocol";
import type { LeaseJournal } from "../journal/leases.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { heldBy, treesOfVolume } from "../store/pins.ts";
import type { Line, SaveStore, VolumeRef } from "./save-store.ts";
import type { VolumeStore } from "./volume-store.ts";

export interface VolumeTreesDeps {
  readonly volumes: Pick<VolumeStore, "find" | "saves">;
  readonly blobs: Pick<BlobStore, "add" | "pins" | "drop" | "sync" | "bytesOf">;
  readonly journal: Pick<LeaseJournal, "find">;
  /** In milliseconds. */
  readonly now: () => number;
}

type Kind = VolumeRef & { readonly isNamed: boolean };

/** A superseded save stays while it is read, so that its transfer to another node can end. This long after the last read, in milliseconds. */
const READ_MS = 60_000;

/** Keeps the trees of volumes and caches as long as they are needed, and no longer. */
export class VolumeTrees {
  private readonly deps: VolumeTreesDeps;
  private readonly saves: SaveStore;
  private readonly turns = new Map<string, Promise<unknown>>();

  constructor(deps: VolumeTreesDeps) {
    this.deps = deps;
    this.saves = deps.volumes.saves;
  }

  /** Tells whether a line can still save. */
  isOpen(line: Line): boolean {
    const record = this.deps.journal.find(line);
    return (
      record?.isClosed === false && record.result === undefined && (record.round?.number ?? 1) === line.round
    );
  }

  /** Takes over a tree from the pin `from`, and then calls `record`. Drops what that supersedes. */
  keep(volume: Kind, tree: { readonly root: Digest; readonly from: string } | undefined, record: () => void) {
    return this.inTurn(volume, async (): Promise<void> => {
      if (tree !== undefined) {
        await this.deps.blobs.add(treesOfVolume(volume) + tree.root, [], [tree.from]);
        await this.deps.blobs.sync(treesOfVolume(volume) + tree.root);
      }
      record();
      await this.dropSuperseded(volume);
    });
  }

  /** Drops the trees that no side of a merge, no running lease and no transfer needs. */
  release(volume: Kind): Promise<void> {
    return this.inTurn(volume, () => this.dropSuperseded(volume));
  }

  private async dropSuperseded(volume: Kind): Promise<void> {
    const { volumes, blobs, now } = this.deps;
    const pins = await blobs.pins(treesOfVolume(volume));
    const lines = this.saves.linesOf(volume);
    const newest = newestSaves(lines.filter(({ number }) => number > 0));
    const staying = lines.filter((line) => newest.includes(line) || this.isOpen(line));
    for (const line of lines) if (!staying.includes(line)) this.saves.remove(volume, line.line);
    const kept = volumes.find(volume.consumer, volume.id);
    const roots = volume.isNamed ? staying.map(({ number, root }) => number > 0 && root) : [kept?.root];
    const isRead = (readAt: number) => volume.isNamed && kept !== undefined && now() - readAt < READ_MS;
    await blobs.drop(pins.filter(({ name, readAt }) => !roots.includes(heldBy(name)) && !isRead(readAt)));
    if (volume.isNamed && (pins.length > 1 || staying.length < lines.length))
      this.saves.measure(volume, await blobs.bytesOf([treesOfVolume(volume)]));
  }

  /** A tree has its pin before its record, so nothing may drop pins in between. */
  private inTurn(volume: Kind, work: () => Promise<void>): Promise<void> {
    const name = treesOfVolume(volume);
    const done = (this.turns.get(name) ?? Promise.resolve()).then(work);
    const turn: Promise<unknown> = done
      .catch(() => undefined)
      .then(() => this.turns.get(name) === turn && this.turns.delete(name));
    this.turns.set(name, turn);
    return done;
  }
}
