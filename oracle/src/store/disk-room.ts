import {
  DekuperError,
  type Envelope,
  formatBytes,
  type LeaseRef,
  leaseInputBytes,
  type Refusal,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../chain/leases.ts";
import type { LeaseJournal, LeaseRecord } from "../journal/leases.ts";
import { bundlesOf } from "../journal/snapshots.ts";
import type { BlobStore } from "./blob-store.ts";
import { CACHE, DOWNLOADS, givenTo, holderOf, isUpload, SPARE, savedAs, savedBy, uploadsOf } from "./pins.ts";
import type { Grant, Pin } from "./store-process.ts";

export interface DiskRoomDeps {
  readonly blobs: Pick<BlobStore, "freeBytes" | "bytesOf" | "pins" | "drop">;
  readonly journal: Pick<LeaseJournal, "live" | "find" | "recordSuperseded">;
  /** Deletes caches and kept inputs of so many bytes. */
  readonly freeCaches: (bytes: number) => Promise<void>;
  /** Called for an order whose uploads were deleted for room. */
  readonly onEvicted: (lease: LeaseRef) => void;
  /** How many times the node sells each byte of its disk. */
  readonly overcommit: () => number;
  readonly now: () => number;
  /** A node with less free takes no orders, in bytes [1 GiB]. */
  readonly minFreeBytes?: number | undefined;
  /** How many times an order reserves its `storage` [2]: see `DiskLimits`. */
  readonly copies?: number | undefined;
}

/** An upload asks again after so many bytes. */
const GRANT_BYTES = 256 * 2 ** 20;
/** Specs, indexes and the chunks' own heads need room beside the files. */
const BESIDE_BYTES = 64 * 2 ** 20;
/** For how long the leases' use of the disk is not counted again, in milliseconds. */
const FRESH_MS = 1_000;

/** Returns what a lease may need of the node's disk: its inputs, all that its workers can save, and the copy that replaces that. */
export function diskNeedOf(envelope: Envelope, copies = 2): number {
  return leaseInputBytes(envelope) + copies * envelope.workers * envelope.resources.storageMiB * 2 ** 20;
}

const isHired = ({ steps }: LeaseRecord): boolean => steps.has("hired");
const maySave = (record: LeaseRecord): boolean =>
  isHired(record) && ((record.result ?? record.left) === undefined || record.keepsUntil !== undefined);

/** Reserves the node's disk for hired leases, and takes it back from all that only saves time. */
export class DiskRoom {
  private readonly deps: DiskRoomDeps;
  private readonly minFreeBytes: number;
  private readonly copies: number;
  private readonly used = new Map<string, { readonly at: number; readonly bytes: Promise<number> }>();

  constructor(deps: DiskRoomDeps) {
    this.deps = deps;
    this.minFreeBytes = deps.minFreeBytes ?? 2 ** 30;
    this.copies = deps.copies ?? 2;
  }

  /** Returns why the disk cannot hold an order with so many workers, or undefined if it can. */
  async refusalOf(envelope: Envelope): Promise<Refusal | undefined> {
    const { blobs, journal, overcommit } = this.deps;
    const needs = diskNeedOf(envelope, this.copies) / overcommit();
    const [owed, free] = [await this.owed(), (await blobs.freeBytes()) - this.minFreeBytes];
    if (needs <= free - owed) return undefined;
    const unhired = (await blobs.pins("given/")).filter((pin) => !this.isOfHired(pin));
    const room = free + (await blobs.bytesOf([SPARE, CACHE, ...unhired.map(({ name }) => name)], true));
    if (needs <= room - owed) return undefined;
    const held = await blobs.bytesOf(journal.live().filter(isHired).map(givenTo), true);
    if (needs <= room + held) return { reason: "disk-reserved" };
    const [wanted, has] = [needs, Math.max(0, room)].map((bytes) =>
      formatBytes(Math.floor(bytes * overcommit())),
    );
    return { reason: "disk", needs: wanted, has };
  }

  /** Returns the storage in MiB with which an order leaves half of the unreserved disk to later ones. Undefined if its own does. */
  async spareStorageOf(envelope: Envelope): Promise<number | undefined> {
    const { blobs, overcommit } = this.deps;
    const storageIn = (room: number) =>
      Math.floor(
        ((room * overcommit()) / 2 - leaseInputBytes(envelope)) / (this.copies * envelope.workers * 2 ** 20),
      );
    const free = (await blobs.freeBytes()) - this.minFreeBytes - (await this.owed());
    if (storageIn(free) >= envelope.resources.storageMiB) return undefined;
    const spare = storageIn(free + (await blobs.bytesOf([SPARE, CACHE], true)));
    return spare < envelope.resources.storageMiB ? Math.max(0, spare) : undefined;
  }

  /** Lets a consumer send `size` bytes for a lease, and perhaps more. Throws `NOT_FOUND`, `BLOB_QUOTA` or `DISK_FULL`. */
  async grant(
    consumer: Address,
    sent: LeaseRef & { readonly rank?: number | undefined },
    size: number,
  ): Promise<Grant> {
    const { journal, blobs } = this.deps;
    const record = journal.find(sent);
    if (record === undefined || record.consumer !== consumer)
      throw new DekuperError("NOT_FOUND", `This node has no lease ${leaseName(sent)} of this consumer's.`);
    const pin = uploadsOf(
      record,
      sent.rank !== undefined && sent.rank < record.envelope.workers ? sent.rank : undefined,
    );
    if (size === 0) return { pin, bytes: 0 };
    const has = (await blobs.pins(givenTo(record)))
      .filter(({ name }) => isUpload(name))
      .reduce((sum, { bytes }) => sum + bytes, 0);
    // Each run on a kept machine brings inputs of its own.
    const most = (diskNeedOf(record.envelope) + BESIDE_BYTES) * ((record.round?.number ?? 1) + 1);
    if (has + size > most)
      throw new DekuperError("BLOB_QUOTA", `The node takes at most ${formatBytes(most)} for this order.`);
    const spoken = isHired(record) ? 0 : await this.owed();
    const room = await this.make(spoken + size, isHired(record) ? undefined : consumer);
    if (room < spoken + size) throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
    return { pin, bytes: Math.min(GRANT_BYTES, room - spoken, most - has) };
  }

  /** Lets caches make room for a download's next bytes. Throws `DISK_FULL` if those would take the room of a hired lease. */
  async requireSpare(size: number): Promise<void> {
    const bytes = (await this.owed()) + size;
    if ((await this.takeBack(bytes, [])) < bytes)
      throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
  }

  /** Returns the bytes above the reserve that are free, or that only caches take. */
  async availableBytes(): Promise<number> {
    const { blobs } = this.deps;
    return (await blobs.freeBytes()) - this.minFreeBytes + (await blobs.bytesOf([SPARE, CACHE], true));
  }

  /**
   * Deletes what gives way until so many bytes are free, and returns how many are. `orderer` is the consumer of an order that is not
   * paid yet: for it, hired leases give up nothing, and other orders only if their consumers hold more.
   */
  make(bytes: number, orderer?: Address): Promise<number> {
    return this.takeBack(bytes, [
      () => this.dropGreediestOrders(orderer),
      async () => (orderer === undefined ? this.dropPreviousCheckpoints() : undefined),
    ]);
  }

  /** Deletes abandoned data and caches, and then takes the `further` steps, until so many bytes are free. Returns how many are. */
  private async takeBack(bytes: number, further: readonly (() => Promise<void>)[]): Promise<number> {
    const { blobs, freeCaches } = this.deps;
    const steps: readonly ((lacking: number) => Promise<void>)[] = [
      async () => blobs.drop((await blobs.pins("given/")).filter((pin) => this.recordOf(pin) === undefined)),
      async () => blobs.drop(await blobs.pins(`${SPARE}orphans`)),
      freeCaches,
      () => blobs.drop([DOWNLOADS]),
      ...further,
    ];
    for (let at = 0; ; at++) {
      const room = (await blobs.freeBytes()) - this.minFreeBytes;
      if (room >= bytes || at === steps.length) return room;
      await steps[at]?.(bytes - room);
    }
  }

  /** Returns the bytes that hired leases have reserved and not used yet. */
  private async owed(): Promise<number> {
    const { journal, blobs, overcommit, now } = this.deps;
    for (const [name, { at }] of this.used) if (now() - at > FRESH_MS) this.used.delete(name);
    let owed = 0;
    for (const record of journal.live().filter(maySave)) {
      const use = this.used.get(leaseName(record)) ?? { at: now(), bytes: blobs.bytesOf([savedBy(record)]) };
      this.used.set(leaseName(record), use);
      const { envelope } = record;
      owed += Math.max(
        0,
        (diskNeedOf(envelope, this.copies) - leaseInputBytes(envelope)) / overcommit() - (await use.bytes),
      );
    }
    return owed;
  }

  private recordOf({ name }: Pin): LeaseRecord | undefined {
    const { lease } = holderOf(name);
    return lease && this.deps.journal.find(lease);
  }

  private isOfHired(pin: Pin): boolean {
    const record = this.recordOf(pin);
    return record !== undefined && isHired(record);
  }

  /** Deletes the uploads of the consumer who holds most for orders that have no price yet. */
  private async dropGreediestOrders(orderer: Address | undefined): Promise<void> {
    const { blobs } = this.deps;
    const unpaid = (await blobs.pins("given/")).filter((pin) => this.recordOf(pin)?.quote === undefined);
    const bytesOf = (pins: readonly Pin[]) => pins.reduce((sum, { bytes }) => sum + bytes, 0);
    const [greediest] = [...Map.groupBy(unpaid, ({ name }) => holderOf(name).consumer)].sort(
      ([, one], [, other]) => bytesOf(other) - bytesOf(one),
    );
    if (greediest === undefined || greediest[0] === orderer) return;
    for (const { lease } of greediest[1].map(({ name }) => holderOf(name)))
      if (lease) this.deps.onEvicted(lease);
    await blobs.drop(greediest[1]);
  }

  private async dropPreviousCheckpoints(): Promise<void> {
    const { journal, blobs } = this.deps;
    for (const record of journal.live()) {
      const { previousCheckpoint } = record;
      if (previousCheckpoint === undefined) continue;
      const needed = bundlesOf(record, "checkpoint").flatMap((bundle) => bundle?.trees ?? []);
      const alone = previousCheckpoint.trees.filter(
        (tree) => !needed.some((one) => one?.root === tree?.root),
      );
      await blobs.drop(alone.flatMap((tree) => (tree ? savedAs(record, "checkpoint") + tree.root : [])));
      journal.recordSuperseded(record, "previousCheckpoint");
    }
  }
}
