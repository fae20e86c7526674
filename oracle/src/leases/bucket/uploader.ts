/**
 * The node has no credentials for a consumer's bucket, only presigned URLs for a fixed set of numbered objects, called
 * slots. An upload first writes packs of chunks into unused slots, and then a manifest that lists them, so an interrupted
 * upload leaves the previous snapshot intact.
 */

import { readFileSync, renameSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { setImmediate } from "node:timers/promises";
import type { SnapshotInfo } from "@dekuper/protocol";
import {
  type BucketGrant,
  type BundleInfo,
  type Digest,
  inParallel,
  linkTo,
  MANIFEST_SLOTS,
  MAX_BUCKET_SLOTS,
  MAX_MANIFEST_PARTS,
  MAX_PART_BYTES,
  type Manifest,
  parseLongJson,
  type SealedPart,
  sealAll,
  type TaskKey,
} from "@dekuper/protocol";
import { type Clock, systemClock } from "../../base/clock.ts";
import { decrypt, encryptInPieces } from "../../storage/journal/sealed.ts";
import type { BucketTransport } from "./bucket-line.ts";
import { needsRenewal, type Pack, planPacks } from "./packs.ts";

/** Packs are uploaded in parallel because S3 accepts only about 100 MB/s per connection. */
const MAX_PARALLEL_UPLOADS = 16;

/** The state saved on disk, so that a restarted daemon can resume without the client and never overwrites a pack in use. */
interface UploaderState {
  readonly links: BucketGrant;
  /** When the client sent the presigned URLs, in Unix seconds. */
  readonly grantedAt: number;
  /** The two manifests in the bucket, the newest first, and then the one that it replaced if that had the same save. */
  readonly held: readonly Manifest[];
  /** A manifest whose packs are all uploaded, but whose own upload has not been confirmed. */
  readonly pending?: Manifest | undefined;
}

/** Uploads one lease's snapshots to the consumer's bucket, which always holds the last completely uploaded snapshot. */
export class Uploader {
  private readonly file: string;
  private readonly key: TaskKey;
  private readonly store: (part: SealedPart) => Promise<void>;
  private readonly clock: Pick<Clock, "now">;
  /** The packs that arrived during a failed upload, so that no manifest lists them yet. */
  private unlisted: Pack[] = [];
  private state: UploaderState | undefined;
  private saving: Promise<void> = Promise.resolve();
  private isClosed = false;

  /**
   * The state in `file` is encrypted with the task's key, which the node deletes with the lease. `store` puts a chunk in
   * the blob store for the duration of the upload.
   */
  constructor(file: string, key: TaskKey, store: Uploader["store"], clock: Uploader["clock"] = systemClock) {
    this.clock = clock;
    this.file = file;
    this.key = key;
    this.store = store;
    try {
      this.state = parseLongJson(
        decrypt(key.reveal(), readFileSync(file)),
        MAX_BUCKET_SLOTS,
      ) as UploaderState;
    } catch {
      this.state = undefined; // the client resends the presigned URLs when the run's status shows none
    }
  }

  get grantedAt(): number | undefined {
    return this.state?.grantedAt;
  }

  get newest(): BundleInfo | undefined {
    return this.state?.held[0]?.checkpoint;
  }

  private get now(): number {
    return Math.floor(this.clock.now() / 1000);
  }

  /** Tells whether the bucket already has this checkpoint and output, in packs that need no renewal. */
  has(snapshot: Pick<SnapshotInfo, "checkpoint" | "output">): boolean {
    return this.lists(snapshot) && !this.state?.held[0]?.packs.some((pack) => needsRenewal(pack, this.now));
  }

  private lists({ checkpoint, output }: Pick<SnapshotInfo, "checkpoint" | "output">): boolean {
    const [newest] = this.state?.held ?? [];
    const held = newest?.snapshot ?? { checkpoint: newest?.checkpoint, output: undefined };
    return held.checkpoint?.digest === checkpoint?.digest && held.output?.digest === output?.digest;
  }

  grant(links: BucketGrant, grantedAt: number): Promise<void> {
    return this.save({ links, grantedAt });
  }

  /** Stops all further writes to the state file. */
  close(): void {
    this.isClosed = true;
  }

  /**
   * Uploads a snapshot. `sizes` gives the size of each of its chunks, in file order. `previous` is the last snapshot
   * that had the script's previous save. Calls must not overlap.
   */
  async upload(
    snapshot: SnapshotInfo,
    sizes: Map<Digest, number>,
    line: BucketTransport,
    signal: AbortSignal,
    previous?: SnapshotInfo,
  ): Promise<void> {
    await this.commit(line, signal);
    const checkpoint = snapshot.checkpoint ?? snapshot.output;
    if (this.state === undefined || checkpoint === undefined || this.has(snapshot)) return;
    const { held, links } = this.state;
    const { kept, fresh } = await planPacks(sizes, held, links.signatures.length, this.unlisted, this.now);
    this.unlisted = this.unlisted.filter((pack) => kept.includes(pack)); // the others may now be overwritten
    // A snapshot of the same save takes over the newest manifest's slot, so that the other slot keeps the previous save.
    const isSameSave = held.length > 1 && previous !== undefined && this.listsNewerThan(previous);
    const sequence = (held[0]?.sequence ?? -1) + (isSameSave ? MANIFEST_SLOTS : 1);
    const pending: Manifest = { version: 1, sequence, checkpoint, snapshot, packs: [...kept, ...fresh] };
    if ((await serializeManifest(pending)).length > MAX_MANIFEST_PARTS * MAX_PART_BYTES)
      throw new RangeError(`the checkpoint has ${sizes.size} chunks, which is more than a manifest can name`);
    await inParallel(fresh, MAX_PARALLEL_UPLOADS, async (pack) => {
      const names = pack.parts.map(([name]) => name);
      await line.put(this.linkTo(pack.slot), names, signal);
      this.unlisted.push(pack);
    });
    await this.save({ pending });
    this.unlisted = [];
    await this.commit(line, signal);
  }

  /** Two snapshots can be from the same second, so their bundles break a tie. */
  private listsNewerThan(snapshot: SnapshotInfo): boolean {
    const takenAt = this.state?.held[0]?.snapshot?.takenAt ?? 0;
    return takenAt === snapshot.takenAt ? !this.lists(snapshot) : takenAt > snapshot.takenAt;
  }

  private async commit(line: BucketTransport, signal: AbortSignal): Promise<void> {
    const { pending, held = [] } = this.state ?? {};
    if (pending === undefined) return;
    const parts = await sealAll(this.key, await serializeManifest(pending));
    for (const part of parts) await this.store(part);
    await line.put(
      this.linkTo(pending.sequence % MANIFEST_SLOTS),
      parts.map(({ name }) => name),
      signal,
    );
    const [newest, other] = held;
    const isSameSave = newest?.sequence === pending.sequence - MANIFEST_SLOTS;
    const manifests = isSameSave ? [pending, other, newest] : [pending, newest];
    await this.save({ pending: undefined, held: manifests.filter((manifest) => manifest !== undefined) });
  }

  private linkTo(slot: number): string {
    const { base = "", query = "", signatures = [] } = this.state?.links ?? {};
    return linkTo(base, query, { path: `${slot}`, signature: signatures[slot] ?? "" });
  }

  /** Writes a change to the state file, after all earlier writes have finished. */
  private save(change: Partial<UploaderState>): Promise<void> {
    const saved = this.saving.then(() => this.write({ held: [], ...this.state, ...change } as UploaderState));
    this.saving = saved.catch(() => undefined);
    return saved;
  }

  private async write(state: UploaderState): Promise<void> {
    const { held, pending, ...rest } = state;
    const text: (Uint8Array | string)[] = [JSON.stringify(rest).slice(0, -1), ',"held":['];
    for (const [at, manifest] of held.entries())
      text.push(at === 0 ? "" : ",", await serializeManifest(manifest));
    text.push(...(pending === undefined ? ["]}"] : ['],"pending":', await serializeManifest(pending), "}"]));
    const draft = `${this.file}.draft`;
    const plain = text.map((piece) => (typeof piece === "string" ? Buffer.from(piece) : piece));
    await writeFile(draft, await encryptInPieces(this.key.reveal(), plain), { flush: true });
    // `writeFileAtomicallyAsync` could bring back a file that was deleted during the write.
    if (this.isClosed) rmSync(draft, { force: true });
    else renameSync(draft, this.file);
    this.state = state;
  }
}

const manifestJsonCache = new WeakMap<Manifest, Uint8Array>();

/**
 * Serializes a manifest. For a 2 TB snapshot that is 20 MB of JSON, so this caches the result and yields to the event loop
 * after each pack.
 */
async function serializeManifest(manifest: Manifest): Promise<Uint8Array> {
  const known = manifestJsonCache.get(manifest);
  if (known !== undefined) return known;
  const { packs, ...rest } = manifest;
  const pieces = [Buffer.from(`${JSON.stringify(rest).slice(0, -1)},"packs":[`)];
  for (const [at, pack] of packs.entries()) {
    pieces.push(Buffer.from((at === 0 ? "" : ",") + JSON.stringify(pack)));
    await setImmediate();
  }
  const text = Buffer.concat([...pieces, Buffer.from("]}")]);
  manifestJsonCache.set(manifest, text);
  return text;
}
