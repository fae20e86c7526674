import {
  type AnswerOf,
  cacheBytesOf,
  DekuperError,
  MAX_HEADER_BYTES,
  type RequestOf,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { leaseName } from "../base/lease-name.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import {
  CACHE_PIN_PREFIX,
  digestOfPin,
  initialVolumePinOf,
  ownerOfPin,
  retainedInputsPinOf,
  uploadPinOf,
  volumePinPrefix,
} from "../storage/chunks/pins.ts";
import type { LeaseJournal } from "../storage/journal/leases.ts";
import type { VolumeStore } from "../storage/volumes/volume-store.ts";
import { VolumeTrees } from "../storage/volumes/volume-trees.ts";
import type { Caller, RequestHandlers } from "./peer.ts";

export interface VolumeServiceDeps {
  readonly volumes: VolumeStore;
  readonly blobs: Pick<BlobStore, "add" | "pins" | "drop" | "bytesOf" | "freeBytes" | "sync">;
  readonly journal: Pick<LeaseJournal, "find" | "live">;
  /** How long volumes are retained (`keep`, in seconds), and the limit on their total size. */
  readonly settings: { readonly keep: number; readonly maxBytes: number };
  /** The disk space that must stay free, in bytes. Defaults to 0. */
  readonly reserveBytes?: number;
  /** Returns the current time, in Unix milliseconds. */
  readonly now: () => number;
}

/** The number of volumes per response. This many fit in a message header even with the longest labels. */
const VOLUMES_PER_PAGE = 8;
/** The size limit for the list of a volume's saves in one response. */
const MAX_SAVES_PAGE_BYTES = MAX_HEADER_BYTES - 1_024;
/** The fraction of the node's volume storage that one consumer's named volumes may use. */
const MAX_STORAGE_SHARE_PER_CONSUMER = 1 / 4;
/** Caches and cached inputs are evicted while the disk has less than this much free space beyond its reserve. */
const DISK_HEADROOM_BYTES = 8 * 2 ** 30;

/** Handles consumers' requests about their volumes, and keeps volume storage within the provider's limits. */
export class VolumeService implements Pick<RequestHandlers, "volumes" | "saves" | "discard" | "reuse"> {
  readonly trees: VolumeTrees;
  private readonly deps: VolumeServiceDeps;

  constructor(deps: VolumeServiceDeps) {
    this.deps = deps;
    this.trees = new VolumeTrees(deps);
  }

  /** Returns the stored size of these volumes and the retention time, for an offer. Only a volume's owner knows its id. */
  offerFor(ids: readonly Hex[] = []): { readonly keptBytes?: number; readonly volumeSeconds?: number } {
    const { volumes, settings } = this.deps;
    return settings.maxBytes === 0 ? {} : { keptBytes: volumes.bytesOf(ids), volumeSeconds: settings.keep };
  }

  /**
   * Tells whether there is space to accept a task with named volumes. Once accepted, a run may exceed the limits without
   * losing data.
   */
  hasRoom(consumer: Address | undefined): boolean {
    const { volumes, settings } = this.deps;
    const own = consumer === undefined ? 0 : volumes.namedBytes(consumer);
    return (
      volumes.namedBytes() < settings.maxBytes && own < settings.maxBytes * MAX_STORAGE_SHARE_PER_CONSUMER
    );
  }

  async volumes(request: RequestOf<"volumes">, { consumer = "0x" }: Caller): Promise<AnswerOf<"volumes">> {
    const found = this.deps.volumes.list(consumer, request, VOLUMES_PER_PAGE + 1);
    return { volumes: found.slice(0, VOLUMES_PER_PAGE), hasMore: found.length > VOLUMES_PER_PAGE };
  }

  async saves(
    { id, after = 0 }: RequestOf<"saves">,
    { consumer = "0x" }: Caller,
  ): Promise<AnswerOf<"saves">> {
    const { saves } = this.deps.volumes;
    const rest = saves.linesOf({ consumer, id }).filter(({ line }) => line > after);
    let room = MAX_SAVES_PAGE_BYTES;
    const page = rest
      .map((line) => {
        const { replica: _replica, index: _index, round: _round, by: _by, ...save } = line;
        return { ...save, isOpen: this.trees.isOpen(line) };
      })
      .filter((save) => {
        room -= JSON.stringify(save).length + 1;
        return room >= 0;
      });
    return { lines: saves.countOf({ consumer, id }), saves: page, hasMore: page.length < rest.length };
  }

  async discard({ ids }: RequestOf<"discard">, { consumer = "0x" }: Caller): Promise<AnswerOf<"discard">> {
    const { volumes, journal, blobs } = this.deps;
    const user = journal
      .live()
      .filter((lease) => lease.consumer === consumer)
      .filter(({ result, left, keepsUntil }) => (result ?? left) === undefined || keepsUntil !== undefined)
      .find(({ key }) => key?.volumes?.some(({ id }) => ids.includes(id)));
    if (user !== undefined)
      throw new DekuperError(
        "WRONG_STATE",
        `Run ${user.taskId.slice(0, 10)} uses the volume: stop it first.`,
      );
    for (const id of ids) {
      volumes.remove(consumer, id);
      for (const prefix of volumePinPrefixes(consumer, id)) await blobs.drop(await blobs.pins(prefix));
    }
    return {};
  }

  async reuse(request: RequestOf<"reuse">, { consumer }: Caller): Promise<AnswerOf<"reuse">> {
    const { volumes, journal, blobs } = this.deps;
    const { id, parts, rank, isStart } = request;
    const record = journal.find(request);
    if (record === undefined || record.consumer !== consumer || record.isClosed)
      throw new DekuperError("NOT_FOUND", `This node has no lease ${leaseName(request)} of this consumer's.`);
    const start = initialVolumePinOf(record, id);
    if (parts !== undefined) {
      const missing = new Set(await blobs.add(isStart ? start : retainedInputsPinOf(record), parts));
      await blobs.add(
        uploadPinOf(record, rank !== undefined && rank < record.envelope.workers ? rank : undefined),
        parts,
      );
      return { has: parts.map((name) => Number(!missing.has(name))).join("") };
    }
    const kept = volumes.find(consumer, id);
    const { root = kept?.root } = request;
    const { resources, mounts } = record.envelope;
    const most = mounts === undefined ? cacheBytesOf(resources) : resources.storageMiB * 2 ** 20;
    if (root === undefined || (!isStart && (kept?.bytes ?? 0) > most)) return { has: "" };
    const trees = volumePinPrefixes(consumer, id).map((prefix) => prefix + root);
    await blobs.add(start, [], trees);
    await blobs.add(uploadPinOf(record), [], trees);
    // A tree's pin is only ever dropped as a whole, so if it still exists, the calls above saw the complete tree.
    const isHere = (await blobs.pins(volumePinPrefix({ consumer, id, isNamed: true }) + root)).length > 0;
    return { has: isStart ? String(Number(isHere)) : "" };
  }

  /** Removes expired volumes, and evicts caches if disk space is short. `now` is in Unix seconds. */
  async tidy(now: number): Promise<void> {
    const { blobs, reserveBytes = 0 } = this.deps;
    await this.free(Math.max(0, reserveBytes + DISK_HEADROOM_BYTES - (await blobs.freeBytes())), now);
  }

  /** Evicts caches and cached inputs to free `bytes`, and removes volumes that have expired by `now` (Unix seconds). */
  async free(bytes: number, now: number): Promise<void> {
    const { volumes, blobs, journal, settings } = this.deps;
    volumes.sweep(now, Math.min(settings.maxBytes, volumes.bytes - bytes));
    const pins = [...(await blobs.pins("saved/")), ...(await blobs.pins(CACHE_PIN_PREFIX))];
    const inUse = new Set(journal.live().flatMap(({ key }) => key?.volumes?.map(({ id }) => id) ?? []));
    const released = new Set<string>();
    for (const { name, changedAt } of pins) {
      const { consumer, volume: id } = ownerOfPin(name);
      if (consumer === undefined || id === undefined) continue;
      const volume = { consumer, id, isNamed: !name.startsWith(CACHE_PIN_PREFIX) };
      if (digestOfPin(name).startsWith("0x")) {
        if (!released.has(volumePinPrefix(volume))) await this.trees.release(volume);
        released.add(volumePinPrefix(volume));
        continue;
      }
      // Each version of the cached inputs has a pin, which expires separately.
      const found = volumes.find(consumer, id);
      if (inUse.has(id) || (found && changedAt / 1000 + settings.keep > now)) continue;
      await blobs.drop([name]);
      if (found) volumes.resize(consumer, id, await blobs.bytesOf(volumePinPrefixes(consumer, id)));
    }
  }
}

const volumePinPrefixes = (consumer: Address, id: Hex): string[] =>
  [true, false].map((isNamed) => volumePinPrefix({ consumer, id, isNamed }));
