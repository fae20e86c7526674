/**
 * Accounts for the node's disk space, so that paid leases can save their results. Each active lease reserves its
 * worst-case need, divided by `diskOvercommit`, and orders that do not fit are refused. When space runs short, data is
 * deleted in this order: abandoned data, caches, downloads, uploads for unquoted orders, and finally leases' previous
 * checkpoints.
 */

import {
  DekuperError,
  type Envelope,
  formatBytes,
  type LeaseRef,
  leaseInputBytes,
  type Refusal,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../../base/lease-name.ts";
import type { BlobStore } from "../chunks/blob-store.ts";
import {
  CACHE_PIN_PREFIX,
  DOWNLOAD_CACHE_PIN,
  inputPinPrefix,
  isUploadPin,
  ownerOfPin,
  savedPinPrefix,
  savedPinPrefixOfKind,
  TEMPORARY_PIN_PREFIX,
  uploadPinOf,
} from "../chunks/pins.ts";
import type { Pin, UploadGrant } from "../chunks/store-process.ts";
import { bundleAndTreeDigests, type LeaseJournal, type LeaseRecord } from "../journal/leases.ts";
import { retainedBundlesOf } from "../journal/snapshots.ts";

export interface DiskAllocatorDeps {
  readonly blobs: Pick<BlobStore, "freeBytes" | "bytesOf" | "pins" | "drop">;
  readonly journal: Pick<LeaseJournal, "live" | "find" | "recordSuperseded">;
  /** Frees `bytes` by deleting caches and inputs retained from earlier runs. */
  readonly freeCaches: (bytes: number) => Promise<void>;
  /** Called for an order whose uploads were deleted to free space. */
  readonly onEvicted: (lease: LeaseRef) => void;
  /** Returns the disk's overcommit factor. At 1, every reservation is fully backed by disk space. */
  readonly overcommit: () => number;
  readonly now: () => number;
  /** The free space below which the node takes no orders. Default: 1 GiB. */
  readonly minFreeBytes?: number | undefined;
  /** The multiple of its `storage` that an order reserves. Default: 2. See `DiskLimits`. */
  readonly copies?: number | undefined;
}

/** An upload must request a new grant after this many bytes. */
const MAX_UPLOAD_GRANT_BYTES = 256 * 2 ** 20;
/** Extra upload quota for task manifests, indexes and chunk headers. */
const METADATA_OVERHEAD_BYTES = 64 * 2 ** 20;
/** How long a lease's measured disk usage is cached. */
const DISK_USAGE_TTL_MS = 1_000;

/** Returns a lease's worst-case disk need: its inputs, plus `copies` times the storage of all its workers. */
export function requiredDiskBytes(envelope: Envelope, copies = 2): number {
  return leaseInputBytes(envelope) + copies * envelope.workers * envelope.resources.storageMiB * 2 ** 20;
}

const isLeaseOrdered = ({ steps }: LeaseRecord): boolean => steps.has("hired");
const canStillSaveFiles = (record: LeaseRecord): boolean =>
  isLeaseOrdered(record) && ((record.result ?? record.left) === undefined || record.keepsUntil !== undefined);

/** Reserves disk space for active leases, and reclaims it from caches and other expendable data. */
export class DiskAllocator {
  private readonly deps: DiskAllocatorDeps;
  private readonly minFreeBytes: number;
  private readonly copies: number;
  private readonly used = new Map<string, { readonly at: number; readonly bytes: Promise<number> }>();

  constructor(deps: DiskAllocatorDeps) {
    this.deps = deps;
    this.minFreeBytes = deps.minFreeBytes ?? 2 ** 30;
    this.copies = deps.copies ?? 2;
  }

  /** Returns a refusal if the disk cannot hold this order, or undefined if it can. */
  async refusalOf(envelope: Envelope): Promise<Refusal | undefined> {
    const { blobs, journal, overcommit } = this.deps;
    const needs = requiredDiskBytes(envelope, this.copies) / overcommit();
    const [owed, free] = [await this.owed(), (await blobs.freeBytes()) - this.minFreeBytes];
    if (needs <= free - owed) return undefined;
    const unhired = (await blobs.pins("given/")).filter((pin) => !this.isOfHired(pin));
    const room =
      free +
      (await blobs.bytesOf(
        [TEMPORARY_PIN_PREFIX, CACHE_PIN_PREFIX, ...unhired.map(({ name }) => name)],
        true,
      ));
    if (needs <= room - owed) return undefined;
    const held = await blobs.bytesOf(journal.live().filter(isLeaseOrdered).map(inputPinPrefix), true);
    if (needs <= room + held) return { reason: "disk-reserved" };
    const [wanted, has] = [needs, Math.max(0, room)].map((bytes) =>
      formatBytes(Math.floor(bytes * overcommit())),
    );
    return { reason: "disk", needs: wanted, has };
  }

  /**
   * Returns the largest storage per worker, in MiB, that leaves half of the unreserved disk for later orders. Returns
   * undefined if the requested storage is already within that limit.
   */
  async spareStorageOf(envelope: Envelope): Promise<number | undefined> {
    const { blobs, overcommit } = this.deps;
    const storageIn = (room: number) =>
      Math.floor(
        ((room * overcommit()) / 2 - leaseInputBytes(envelope)) / (this.copies * envelope.workers * 2 ** 20),
      );
    const free = (await blobs.freeBytes()) - this.minFreeBytes - (await this.owed());
    if (storageIn(free) >= envelope.resources.storageMiB) return undefined;
    const spare = storageIn(free + (await blobs.bytesOf([TEMPORARY_PIN_PREFIX, CACHE_PIN_PREFIX], true)));
    return spare < envelope.resources.storageMiB ? Math.max(0, spare) : undefined;
  }

  /** Authorizes a consumer to upload at least `size` bytes for a lease. Throws `NOT_FOUND`, `BLOB_QUOTA` or `DISK_FULL`. */
  async grant(
    consumer: Address,
    sent: LeaseRef & { readonly rank?: number | undefined },
    size: number,
  ): Promise<UploadGrant> {
    const { journal, blobs } = this.deps;
    const record = journal.find(sent);
    if (record === undefined || record.consumer !== consumer)
      throw new DekuperError("NOT_FOUND", `This node has no lease ${leaseName(sent)} of this consumer's.`);
    const pin = uploadPinOf(
      record,
      sent.rank !== undefined && sent.rank < record.envelope.workers ? sent.rank : undefined,
    );
    if (size === 0) return { pin, bytes: 0 };
    const has = (await blobs.pins(inputPinPrefix(record)))
      .filter(({ name }) => isUploadPin(name))
      .reduce((sum, { bytes }) => sum + bytes, 0);
    // Each run on a kept (warm) machine uploads its own inputs, so the quota grows with the number of runs.
    const most =
      (requiredDiskBytes(record.envelope) + METADATA_OVERHEAD_BYTES) * ((record.round?.number ?? 1) + 1);
    if (has + size > most)
      throw new DekuperError("BLOB_QUOTA", `The node takes at most ${formatBytes(most)} for this order.`);
    const spoken = isLeaseOrdered(record) ? 0 : await this.owed();
    const room = await this.make(spoken + size, isLeaseOrdered(record) ? undefined : consumer);
    if (room < spoken + size) throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
    return { pin, bytes: Math.min(MAX_UPLOAD_GRANT_BYTES, room - spoken, most - has) };
  }

  /**
   * Evicts caches as needed to fit `size` downloaded bytes. Throws `DISK_FULL` if they would use space reserved for active
   * leases.
   */
  async requireSpare(size: number): Promise<void> {
    const bytes = (await this.owed()) + size;
    if ((await this.takeBack(bytes, [])) < bytes)
      throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
  }

  /** Returns the space above the reserve that is free or could be freed by evicting caches. */
  async availableBytes(): Promise<number> {
    const { blobs } = this.deps;
    return (
      (await blobs.freeBytes()) -
      this.minFreeBytes +
      (await blobs.bytesOf([TEMPORARY_PIN_PREFIX, CACHE_PIN_PREFIX], true))
    );
  }

  /**
   * Deletes expendable data until `bytes` are free above the reserve, and returns the free space. If the space is for an
   * unpaid order, pass its consumer as `orderer`. Then active leases lose nothing, and other orders lose their uploads
   * only if their consumer uses more space.
   */
  make(bytes: number, orderer?: Address): Promise<number> {
    return this.takeBack(bytes, [
      () => this.dropGreediestOrders(orderer),
      async () => (orderer === undefined ? this.dropPreviousCheckpoints() : undefined),
    ]);
  }

  /** Deletes abandoned data and caches, then runs the `further` steps, until `bytes` are free. Returns the free space. */
  private async takeBack(bytes: number, further: readonly (() => Promise<void>)[]): Promise<number> {
    const { blobs, freeCaches } = this.deps;
    const steps: readonly ((lacking: number) => Promise<void>)[] = [
      async () => blobs.drop((await blobs.pins("given/")).filter((pin) => this.recordOf(pin) === undefined)),
      async () => blobs.drop(await blobs.pins(`${TEMPORARY_PIN_PREFIX}orphans`)),
      freeCaches,
      () => blobs.drop([DOWNLOAD_CACHE_PIN]),
      ...further,
    ];
    for (let at = 0; ; at++) {
      const room = (await blobs.freeBytes()) - this.minFreeBytes;
      if (room >= bytes || at === steps.length) return room;
      await steps[at]?.(bytes - room);
    }
  }

  /** Returns the bytes that active leases have reserved but not yet used. */
  private async owed(): Promise<number> {
    const { journal, blobs, overcommit, now } = this.deps;
    for (const [name, { at }] of this.used) if (now() - at > DISK_USAGE_TTL_MS) this.used.delete(name);
    let owed = 0;
    for (const record of journal.live().filter(canStillSaveFiles)) {
      const use = this.used.get(leaseName(record)) ?? {
        at: now(),
        bytes: blobs.bytesOf([savedPinPrefix(record)]),
      };
      this.used.set(leaseName(record), use);
      const { envelope } = record;
      owed += Math.max(
        0,
        (requiredDiskBytes(envelope, this.copies) - leaseInputBytes(envelope)) / overcommit() -
          (await use.bytes),
      );
    }
    return owed;
  }

  private recordOf({ name }: Pin): LeaseRecord | undefined {
    const { lease } = ownerOfPin(name);
    return lease && this.deps.journal.find(lease);
  }

  private isOfHired(pin: Pin): boolean {
    const record = this.recordOf(pin);
    return record !== undefined && isLeaseOrdered(record);
  }

  /** Finds the consumer with the most data uploaded for unquoted orders, and deletes that data unless it is `orderer`'s. */
  private async dropGreediestOrders(orderer: Address | undefined): Promise<void> {
    const { blobs } = this.deps;
    const unpaid = (await blobs.pins("given/")).filter((pin) => this.recordOf(pin)?.quote === undefined);
    const bytesOf = (pins: readonly Pin[]) => pins.reduce((sum, { bytes }) => sum + bytes, 0);
    const [greediest] = [...Map.groupBy(unpaid, ({ name }) => ownerOfPin(name).consumer)].sort(
      ([, one], [, other]) => bytesOf(other) - bytesOf(one),
    );
    if (greediest === undefined || greediest[0] === orderer) return;
    for (const { lease } of greediest[1].map(({ name }) => ownerOfPin(name)))
      if (lease) this.deps.onEvicted(lease);
    await blobs.drop(greediest[1]);
  }

  private async dropPreviousCheckpoints(): Promise<void> {
    const { journal, blobs } = this.deps;
    for (const record of journal.live()) {
      const { previousCheckpoint, previous, ...rest } = record;
      if ((previousCheckpoint ?? previous) === undefined) continue;
      const spare = { checkpoint: [previousCheckpoint, previous?.checkpoint], output: [previous?.output] };
      for (const folder of ["checkpoint", "output"] as const) {
        const needed = bundleAndTreeDigests(...retainedBundlesOf(rest, folder));
        const alone = [...bundleAndTreeDigests(...spare[folder])].filter((digest) => !needed.has(digest));
        await blobs.drop(alone.map((digest) => savedPinPrefixOfKind(record, folder) + digest));
      }
      journal.recordSuperseded(record, "previous");
      journal.recordSuperseded(record, "previousCheckpoint");
    }
  }
}
