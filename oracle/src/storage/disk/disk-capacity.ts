/**
 * Accounts for the node's disk space, so that paid leases can save their results. Each active lease reserves what it
 * can write (see `reservations.ts`), divided by `diskOvercommit`, and orders that do not fit are refused. When space runs
 * short, data is deleted in this order: abandoned data, caches, downloads, uploads for unquoted orders, and finally
 * leases' previous checkpoints.
 *
 * Anyone can ask for an offer, so its check reads counters: the journal's sizes of snapshots, and the store's totals.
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
  savedPinPrefixOfKind,
  TEMPORARY_PIN_PREFIX,
  uploadPinOf,
} from "../chunks/pins.ts";
import type { Pin, UploadGrant } from "../chunks/store-process.ts";
import { bundleAndTreeDigests, type LeaseJournal, type LeaseRecord } from "../journal/leases.ts";
import { retainedBundlesOf } from "../journal/snapshots.ts";
import {
  requiredDiskBytes,
  SNAPSHOT_COPIES,
  savedBytesOf,
  storageBytesOf,
  storageMiBWithin,
  workingBytesOf,
  writableBytesOf,
} from "./reservations.ts";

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
  /** How many copies of its files an order reserves. Default: 2. See `DiskLimits`. */
  readonly copies?: number | undefined;
}

/** An upload must request a new grant after this many bytes. */
const MAX_UPLOAD_GRANT_BYTES = 256 * 2 ** 20;
/** Extra upload quota for task manifests, indexes and chunk headers. */
const METADATA_OVERHEAD_BYTES = 64 * 2 ** 20;
/** How long offers share one measurement of the uploads for unpaid orders. */
const UNPAID_UPLOADS_TTL_MS = 1_000;

const isLeaseOrdered = ({ steps }: LeaseRecord): boolean => steps.has("hired");
const canStillSaveFiles = (record: LeaseRecord): boolean =>
  isLeaseOrdered(record) && ((record.result ?? record.left) === undefined || record.keepsUntil !== undefined);

/** Reserves disk space for active leases, and reclaims it from caches and other expendable data. */
export class DiskAllocator {
  private readonly deps: DiskAllocatorDeps;
  private readonly minFreeBytes: number;
  private readonly copies: number;
  /** The snapshot sizes of the leases that have outgrown their reservations, including snapshots not yet stored. */
  private readonly outgrown = new Map<string, number>();
  private lastOwed:
    | { readonly live: readonly LeaseRecord[]; readonly overcommit: number; readonly bytes: number }
    | undefined;
  private lastCapacity:
    | { readonly at: number; readonly owed: number; readonly bytes: Promise<number> }
    | undefined;

  constructor(deps: DiskAllocatorDeps) {
    this.deps = deps;
    this.minFreeBytes = deps.minFreeBytes ?? 2 ** 30;
    this.copies = deps.copies ?? SNAPSHOT_COPIES;
  }

  /** Returns a refusal if the disk cannot hold this order, or undefined if it can. */
  async refusalOf(envelope: Envelope): Promise<Refusal | undefined> {
    const { blobs, overcommit } = this.deps;
    const needs = requiredDiskBytes(envelope, this.copies) / overcommit();
    const free = (await blobs.freeBytes()) - this.minFreeBytes;
    const owed = this.owed();
    if (needs <= free - owed || needs <= (await this.availableBytes()) - owed) return undefined;
    const withoutInputs =
      free + (await blobs.bytesOf([TEMPORARY_PIN_PREFIX, CACHE_PIN_PREFIX, "given/"], true));
    if (needs <= withoutInputs - owed && needs <= (await this.capacityWithoutUnpaid(owed)) - owed)
      return undefined;
    if (needs <= withoutInputs) return { reason: "disk-reserved" };
    const [wanted, has] = [needs, Math.max(0, withoutInputs)].map((bytes) =>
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
    const storageIn = (freeBytes: number): number =>
      storageMiBWithin(freeBytes * overcommit(), envelope, this.copies);
    const free = (await blobs.freeBytes()) - this.minFreeBytes - this.owed();
    if (storageIn(free) >= envelope.resources.storageMiB) return undefined;
    const spare = storageIn(free + (await blobs.bytesOf([TEMPORARY_PIN_PREFIX, CACHE_PIN_PREFIX], true)));
    return spare < envelope.resources.storageMiB ? spare : undefined;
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
    const perRun = leaseInputBytes(record.envelope) + SNAPSHOT_COPIES * storageBytesOf(record.envelope);
    // Each run on a kept (warm) machine uploads its own inputs, so the quota grows with the number of runs.
    const most = (perRun + METADATA_OVERHEAD_BYTES) * ((record.round?.number ?? 1) + 1);
    if (has + size > most)
      throw new DekuperError("BLOB_QUOTA", `The node takes at most ${formatBytes(most)} for this order.`);
    const spoken = isLeaseOrdered(record) ? 0 : this.owed();
    const freeBytes = await this.make(spoken + size, isLeaseOrdered(record) ? undefined : consumer);
    if (freeBytes < spoken + size) throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
    return { pin, bytes: Math.min(MAX_UPLOAD_GRANT_BYTES, freeBytes - spoken, most - has) };
  }

  /**
   * Evicts caches as needed to fit `size` downloaded bytes. Throws `DISK_FULL` if they would use space reserved for active
   * leases.
   */
  async requireSpare(size: number): Promise<void> {
    const bytes = this.owed() + size;
    if ((await this.takeBack(bytes, [])) < bytes)
      throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
  }

  /**
   * Enlarges the reservation of a lease whose next snapshot has outgrown it, because its script has rewritten or deleted
   * inputs. Throws `DISK_FULL` while that would take space that other leases were sold. No new order gets it meanwhile.
   */
  async admitSnapshot(lease: LeaseRecord, snapshotBytes: number): Promise<void> {
    const [name, writable] = [leaseName(lease), writableBytesOf(lease.envelope)];
    const bytes = Math.min(snapshotBytes, storageBytesOf(lease.envelope));
    if (bytes <= writable) return;
    this.outgrown.set(name, bytes);
    this.lastOwed = undefined;
    const saved = savedBytesOf(lease);
    if (bytes <= saved || saved + bytes <= SNAPSHOT_COPIES * writable) return;
    const sold = this.deps.journal
      .live()
      .filter((other) => canStillSaveFiles(other) && leaseName(other) !== name)
      .reduce((sum, other) => sum + this.unusedBy(other, 0), 0);
    const needs = sold + bytes - saved;
    const freeBytes = await this.takeBack(needs, [() => this.dropGreediestOrders(undefined)]);
    // With nobody to protect, try anyway: workers' equal files are stored once.
    if (freeBytes < needs && sold > 0)
      throw new DekuperError(
        "DISK_FULL",
        `The run has replaced inputs, and the node's disk lacks ${formatBytes(Math.ceil(needs - freeBytes))} to save its files.`,
        { details: { lease: name } },
      );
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
      const freeBytes = (await blobs.freeBytes()) - this.minFreeBytes;
      if (freeBytes >= bytes || at === steps.length) return freeBytes;
      await steps[at]?.(bytes - freeBytes);
    }
  }

  /** Returns the bytes that active leases have reserved but not yet used. It adds them up again only after a change. */
  private owed(): number {
    const [live, overcommit] = [this.deps.journal.live(), this.deps.overcommit()];
    if (this.lastOwed?.live === live && this.lastOwed.overcommit === overcommit) return this.lastOwed.bytes;
    const active = new Map(live.filter(canStillSaveFiles).map((record) => [leaseName(record), record]));
    for (const name of this.outgrown.keys()) if (!active.has(name)) this.outgrown.delete(name);
    let bytes = 0;
    for (const [name, record] of active)
      bytes += this.unusedBy(record, this.outgrown.get(name) ?? savedBytesOf(record));
    this.lastOwed = { live, overcommit, bytes };
    return bytes;
  }

  private unusedBy(record: LeaseRecord, snapshotBytes: number): number {
    const reserved = workingBytesOf(record.envelope, this.copies, snapshotBytes) / this.deps.overcommit();
    return Math.max(0, reserved - savedBytesOf(record));
  }

  /** Like `availableBytes`, plus the uploads for unpaid orders. No counter has those, so this scans the store's pins. */
  private capacityWithoutUnpaid(owed: number): Promise<number> {
    const { blobs, journal, now } = this.deps;
    if (this.lastCapacity?.owed === owed && now() - this.lastCapacity.at <= UNPAID_UPLOADS_TTL_MS)
      return this.lastCapacity.bytes;
    const measure = async (): Promise<number> => {
      const paid = new Set(journal.live().filter(isLeaseOrdered).map(leaseName));
      const unpaid = (await blobs.pins("given/")).filter((pin) => {
        const { lease } = ownerOfPin(pin.name);
        return !(lease && paid.has(leaseName(lease))) && !this.isOfOrdered(pin);
      });
      const prefixes = [TEMPORARY_PIN_PREFIX, CACHE_PIN_PREFIX, ...unpaid.map(({ name }) => name)];
      return (await blobs.freeBytes()) - this.minFreeBytes + (await blobs.bytesOf(prefixes, true));
    };
    this.lastCapacity = { at: now(), owed, bytes: measure() };
    return this.lastCapacity.bytes;
  }

  private recordOf({ name }: Pin): LeaseRecord | undefined {
    const { lease } = ownerOfPin(name);
    return lease && this.deps.journal.find(lease);
  }

  private isOfOrdered(pin: Pin): boolean {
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
      const { previousCheckpoint, previous, ...others } = record;
      // The last save from before a NaN is needed only while there is one.
      const sound = record.divergence === undefined ? record.sound : undefined;
      if ((previousCheckpoint ?? previous ?? sound) === undefined) continue;
      const rest = sound === undefined ? others : { ...others, sound: undefined };
      const spare = {
        checkpoint: [previousCheckpoint, previous?.checkpoint, sound?.checkpoint],
        output: [previous?.output, sound?.output],
      };
      for (const folder of ["checkpoint", "output"] as const) {
        const needed = bundleAndTreeDigests(...retainedBundlesOf(rest, folder));
        const alone = [...bundleAndTreeDigests(...spare[folder])].filter((digest) => !needed.has(digest));
        await blobs.drop(alone.map((digest) => savedPinPrefixOfKind(record, folder) + digest));
      }
      journal.recordSuperseded(record, "previous");
      journal.recordSuperseded(record, "previousCheckpoint");
      if (sound !== undefined) journal.recordSuperseded(record, "sound");
    }
  }
}
