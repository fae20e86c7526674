import { readFileSync, renameSync, writeFileSync } from "node:fs";
import {
  type BucketGrant,
  type BundleInfo,
  canonicalJson,
  type Digest,
  inParallel,
  linkTo,
  MANIFEST_SLOTS,
  type Manifest,
  type TaskKey,
} from "@dekuper/protocol";
import { open, seal } from "../journal/sealed.ts";
import type { BlobStore } from "../store/blob-store.ts";
import type { BucketLine } from "./bucket-line.ts";
import { bytesOf, type Pack, planPacks } from "./packs.ts";

const PACKS_AT_A_TIME = 4;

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

/** Writes the checkpoints of one lease into its slots. At each moment, the bucket has the last whole one. */
export class Uploader {
  private readonly file: string;
  private readonly key: TaskKey;
  private readonly blobs: Pick<BlobStore, "read">;
  private state: State | undefined;

  /** The state in `file` is sealed with the task's key, which the node deletes with the lease. */
  constructor(file: string, key: TaskKey, blobs: Pick<BlobStore, "read">) {
    this.file = file;
    this.key = key;
    this.blobs = blobs;
    try {
      this.state = JSON.parse(Buffer.from(open(key.reveal(), readFileSync(file))).toString());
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

  grant(links: BucketGrant, grantedAt: number): void {
    this.save({ links, grantedAt });
  }

  /** `sizes`: all parts of the checkpoint, in the order of its files. Call it once at a time. */
  async upload(
    checkpoint: BundleInfo,
    sizes: ReadonlyMap<Digest, number>,
    line: BucketLine,
    signal: AbortSignal,
  ): Promise<void> {
    await this.commit(line, signal);
    if (this.state === undefined || this.newest?.digest === checkpoint.digest) return;
    const { held } = this.state;
    const { kept, fresh } = planPacks(sizes, held);
    await inParallel(fresh, PACKS_AT_A_TIME, async (pack) => {
      await line.put(this.linkTo(pack.slot), bytesOf(pack.parts), this.contentOf(pack), signal);
    });
    this.save({
      pending: {
        version: 1,
        sequence: (held[0]?.sequence ?? -1) + 1,
        checkpoint,
        packs: [...kept, ...fresh],
      },
    });
    await this.commit(line, signal);
  }

  private async commit(line: BucketLine, signal: AbortSignal): Promise<void> {
    const { pending, held = [] } = this.state ?? {};
    if (pending === undefined) return;
    const { bytes } = await this.key.seal(canonicalJson(pending));
    await line.put(this.linkTo(pending.sequence % MANIFEST_SLOTS), bytes.length, [bytes], signal);
    this.save({ pending: undefined, held: [pending, ...held].slice(0, MANIFEST_SLOTS) });
  }

  private async *contentOf({ parts }: Pack): AsyncGenerator<Uint8Array> {
    for (const [name] of parts) yield await this.blobs.read(name);
  }

  private linkTo(slot: number): string {
    const { base = "", query = "", signatures = [] } = this.state?.links ?? {};
    return linkTo(base, query, { path: `${slot}`, signature: signatures[slot] ?? "" });
  }

  private save(change: Partial<State>): void {
    const state = { held: [], ...this.state, ...change } as State;
    writeFileSync(`${this.file}.draft`, seal(this.key.reveal(), Buffer.from(JSON.stringify(state))), {
      flush: true,
    });
    renameSync(`${this.file}.draft`, this.file);
    this.state = state;
  }
}
