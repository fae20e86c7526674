import { readFileSync, renameSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { setImmediate } from "node:timers/promises";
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
  sealBundle,
  type TaskKey,
} from "@dekuper/protocol";
import type { SnapshotInfo } from "@dekuper/protocol/internal";
import { open, sealSlowly } from "../journal/sealed.ts";
import type { BucketLine } from "./bucket-line.ts";
import { planPacks } from "./packs.ts";

/** S3 takes about 100 MB a second on one connection. */
const PACKS_AT_A_TIME = 16;

/** What must outlast the daemon, so that it goes on without the client and overwrites no pack that is in use. */
interface State {
  readonly links: BucketGrant;
  /** Unix time. */
  readonly grantedAt: number;
  /** The last two manifests, the newest first. */
  readonly held: readonly Manifest[];
  /** A manifest whose packs are written, and which may be in the bucket itself. */
  readonly pending?: Manifest | undefined;
}

/** Writes the snapshots of one lease into its slots. At each moment, the bucket has the last whole one. */
export class Uploader {
  private readonly file: string;
  private readonly key: TaskKey;
  private readonly store: (part: SealedPart) => Promise<void>;
  private state: State | undefined;
  private saving: Promise<void> = Promise.resolve();
  private isClosed = false;

  /** The state in `file` is sealed with the task's key, which the node deletes with the lease. `store` keeps a part until the upload ends. */
  constructor(file: string, key: TaskKey, store: Uploader["store"]) {
    this.file = file;
    this.key = key;
    this.store = store;
    try {
      this.state = parseLongJson(open(key.reveal(), readFileSync(file)), MAX_BUCKET_SLOTS) as State;
    } catch {
      this.state = undefined; // the client sends links when the status lacks them
    }
  }

  get grantedAt(): number | undefined {
    return this.state?.grantedAt;
  }

  get newest(): BundleInfo | undefined {
    return this.state?.held[0]?.checkpoint;
  }

  /** Tells whether the newest manifest names these bundles. */
  has({ checkpoint, output }: Pick<SnapshotInfo, "checkpoint" | "output">): boolean {
    const [newest] = this.state?.held ?? [];
    const held = newest?.snapshot ?? { checkpoint: newest?.checkpoint, output: undefined };
    return held.checkpoint?.digest === checkpoint?.digest && held.output?.digest === output?.digest;
  }

  grant(links: BucketGrant, grantedAt: number): Promise<void> {
    return this.save({ links, grantedAt });
  }

  /** From now on it leaves `file` alone. */
  close(): void {
    this.isClosed = true;
  }

  /** `sizes`: all parts of the snapshot, in the order of its files. Call it once at a time. */
  async upload(
    snapshot: SnapshotInfo,
    sizes: Map<Digest, number>,
    line: BucketLine,
    signal: AbortSignal,
  ): Promise<void> {
    await this.commit(line, signal);
    if (this.state === undefined || this.has(snapshot)) return;
    const checkpoint = snapshot.checkpoint ?? (await this.addEmptyBundle(sizes, snapshot.takenAt));
    const { held, links } = this.state;
    const { kept, fresh } = await planPacks(sizes, held, links.signatures.length);
    const sequence = (held[0]?.sequence ?? -1) + 1;
    const pending: Manifest = { version: 1, sequence, checkpoint, snapshot, packs: [...kept, ...fresh] };
    if ((await jsonOf(pending)).length > MAX_MANIFEST_PARTS * MAX_PART_BYTES)
      throw new RangeError(`the checkpoint has ${sizes.size} chunks, which is more than a manifest can name`);
    await inParallel(fresh, PACKS_AT_A_TIME, ({ slot, parts }) =>
      line.put(
        this.linkTo(slot),
        parts.map(([name]) => name),
        signal,
      ),
    );
    await this.save({ pending });
    await this.commit(line, signal);
  }

  /** Clients of release 0.3.0 read a checkpoint from each manifest. */
  private async addEmptyBundle(sizes: Map<Digest, number>, takenAt: number): Promise<BundleInfo> {
    const empty = await sealBundle(this.key, [{}]);
    await this.store(empty);
    sizes.set(empty.name, empty.bytes.length);
    return { digest: empty.name, size: empty.bytes.length, takenAt };
  }

  private async commit(line: BucketLine, signal: AbortSignal): Promise<void> {
    const { pending, held = [] } = this.state ?? {};
    if (pending === undefined) return;
    const parts = await sealAll(this.key, await jsonOf(pending));
    for (const part of parts) await this.store(part);
    await line.put(
      this.linkTo(pending.sequence % MANIFEST_SLOTS),
      parts.map(({ name }) => name),
      signal,
    );
    await this.save({ pending: undefined, held: [pending, ...held].slice(0, MANIFEST_SLOTS) });
  }

  private linkTo(slot: number): string {
    const { base = "", query = "", signatures = [] } = this.state?.links ?? {};
    return linkTo(base, query, { path: `${slot}`, signature: signatures[slot] ?? "" });
  }

  /** Saves one change after the other. */
  private save(change: Partial<State>): Promise<void> {
    const saved = this.saving.then(() => this.write({ held: [], ...this.state, ...change } as State));
    this.saving = saved.catch(() => undefined);
    return saved;
  }

  private async write(state: State): Promise<void> {
    const { held, pending, ...rest } = state;
    const text: (Uint8Array | string)[] = [JSON.stringify(rest).slice(0, -1), ',"held":['];
    for (const [at, manifest] of held.entries()) text.push(at === 0 ? "" : ",", await jsonOf(manifest));
    text.push(...(pending === undefined ? ["]}"] : ['],"pending":', await jsonOf(pending), "}"]));
    const draft = `${this.file}.draft`;
    const plain = text.map((piece) => (typeof piece === "string" ? Buffer.from(piece) : piece));
    await writeFile(draft, await sealSlowly(this.key.reveal(), plain), { flush: true });
    if (this.isClosed) rmSync(draft, { force: true });
    else renameSync(draft, this.file);
    this.state = state;
  }
}

const texts = new WeakMap<Manifest, Uint8Array>();

/** The manifest of 2 TB has 20 MB. So its JSON is made once, and other work gets its turn after each pack. */
async function jsonOf(manifest: Manifest): Promise<Uint8Array> {
  const known = texts.get(manifest);
  if (known !== undefined) return known;
  const { packs, ...rest } = manifest;
  const pieces = [Buffer.from(`${JSON.stringify(rest).slice(0, -1)},"packs":[`)];
  for (const [at, pack] of packs.entries()) {
    pieces.push(Buffer.from((at === 0 ? "" : ",") + JSON.stringify(pack)));
    await setImmediate();
  }
  const text = Buffer.concat([...pieces, Buffer.from("]}")]);
  texts.set(manifest, text);
  return text;
}
