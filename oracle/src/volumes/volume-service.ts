import { type AnswerOf, cacheBytesOf, DekuperError, type RequestOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { leaseName } from "../chain/leases.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { LeaseJournal } from "../journal/leases.ts";
import type { Answers, Caller } from "../peer/peer.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { CACHE, heldBy, holderOf, keptInputsOf, treesOfVolume, uploadsOf } from "../store/pins.ts";
import type { VolumeStore } from "./volume-store.ts";

export interface VolumeServiceDeps {
  readonly volumes: VolumeStore;
  readonly blobs: Pick<BlobStore, "add" | "pins" | "drop" | "bytesOf" | "freeBytes">;
  readonly journal: Pick<LeaseJournal, "find" | "live">;
  readonly settings: OracleConfig["volumes"];
}

/** Volumes in one answer. With the longest labels they fit into a header. */
const PAGE = 8;
/** One consumer's named volumes may take this share of the room. */
const CONSUMER_SHARE = 1 / 4;
/** Caches and inputs give way while the disk has less than this free, in bytes. */
const SPARE_BYTES = 8 * 2 ** 30;

/** Answers consumers' requests about their volumes, and keeps them within the provider's limits. */
export class VolumeService implements Pick<Answers, "volumes" | "discard" | "reuse"> {
  private readonly deps: VolumeServiceDeps;

  constructor(deps: VolumeServiceDeps) {
    this.deps = deps;
  }

  /** Returns what an offer says about volumes. Only a volume's consumer knows its id. */
  offerFor(ids: readonly Hex[] = []): { readonly keptBytes?: number; readonly volumeSeconds?: number } {
    const { volumes, settings } = this.deps;
    return settings.maxBytes === 0 ? {} : { keptBytes: volumes.bytesOf(ids), volumeSeconds: settings.keep };
  }

  /** Tells whether the node takes a task with named volumes. A run that it has taken may exceed the limits, and loses nothing. */
  hasRoom(consumer: Address | undefined): boolean {
    const { volumes, settings } = this.deps;
    const own = consumer === undefined ? 0 : volumes.namedBytes(consumer);
    return volumes.namedBytes() < settings.maxBytes && own < settings.maxBytes * CONSUMER_SHARE;
  }

  async volumes(request: RequestOf<"volumes">, { consumer = "0x" }: Caller): Promise<AnswerOf<"volumes">> {
    const found = this.deps.volumes.list(consumer, request, PAGE + 1);
    return { volumes: found.slice(0, PAGE), hasMore: found.length > PAGE };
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
      for (const prefix of prefixesOf(consumer, id)) await blobs.drop(await blobs.pins(prefix));
    }
    return {};
  }

  async reuse(
    { id, parts, rank, ...lease }: RequestOf<"reuse">,
    { consumer }: Caller,
  ): Promise<AnswerOf<"reuse">> {
    const { volumes, journal, blobs } = this.deps;
    const record = journal.find(lease);
    if (record === undefined || record.consumer !== consumer || record.isClosed)
      throw new DekuperError("NOT_FOUND", `This node has no lease ${leaseName(lease)} of this consumer's.`);
    const { resources, mounts } = record.envelope;
    const most = mounts === undefined ? cacheBytesOf(resources) : resources.storageMiB * 2 ** 20;
    const fits = (volumes.find(consumer, id)?.bytes ?? 0) <= most;
    if (parts === undefined) {
      const { root } = volumes.find(consumer, id) ?? {};
      if (fits && root)
        await blobs.add(
          uploadsOf(record),
          [],
          prefixesOf(consumer, id).map((prefix) => prefix + root),
        );
      return { has: "" };
    }
    const missing = new Set(await blobs.add(keptInputsOf(record), parts));
    await blobs.add(
      uploadsOf(record, rank !== undefined && rank < record.envelope.workers ? rank : undefined),
      parts,
    );
    return { has: parts.map((name) => Number(!missing.has(name))).join("") };
  }

  /** Removes what has expired or has no room. `now` is Unix time. */
  async tidy(now: number): Promise<void> {
    await this.free(Math.max(0, SPARE_BYTES - (await this.deps.blobs.freeBytes())), now);
  }

  /** Removes caches and inputs of so many bytes, and what has expired at a Unix time. */
  async free(bytes: number, now: number): Promise<void> {
    const { volumes, blobs, journal, settings } = this.deps;
    volumes.sweep(now, Math.min(settings.maxBytes, volumes.bytes - bytes));
    const pins = [...(await blobs.pins("saved/")), ...(await blobs.pins(CACHE))];
    const inUse = new Set(journal.live().flatMap(({ key }) => key?.volumes?.map(({ id }) => id) ?? []));
    for (const { name, changedAt } of pins) {
      const { consumer, volume: id } = holderOf(name);
      if (consumer === undefined || id === undefined || inUse.has(id)) continue;
      const found = volumes.find(consumer, id);
      // The inputs of each day expire by themselves.
      const isInputs = !heldBy(name).startsWith("0x");
      if (found && (isInputs ? changedAt / 1000 + settings.keep > now : heldBy(name) === found.root))
        continue;
      await blobs.drop([name]);
      if (found && isInputs) volumes.resize(consumer, id, await blobs.bytesOf(prefixesOf(consumer, id)));
    }
  }
}

const prefixesOf = (consumer: Address, id: Hex): string[] =>
  [true, false].map((isNamed) => treesOfVolume({ consumer, id, isNamed }));
