import {
  canonicalJson,
  DekuperError,
  type Digest,
  decodeSpec,
  type Envelope,
  envelopeOf,
  hasSavedWork,
  openBundle,
  openIndex,
  openRoot,
  TaskKey,
  type TaskSpec,
} from "@dekuper/protocol";
import { hexToBytes } from "viem";
import { reservedBy } from "../offers/plan/guests.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { type ConsumerLease, inputPinPrefix, savedPinPrefixOfKind } from "../storage/chunks/pins.ts";
import type { FollowUpRun, LeaseRecord, LeaseSecrets } from "../storage/journal/leases.ts";

/** Gives access to the tasks' encrypted data on the node's disk. The daemon decrypts only task specs and manifests. */
export class TaskDataStore {
  private readonly blobs: Pick<BlobStore, "lacks" | "read" | "put" | "add" | "sync">;

  constructor(blobs: TaskDataStore["blobs"]) {
    this.blobs = blobs;
  }

  /**
   * Decrypts a task's spec. Throws `BLOB_NOT_FOUND` if the node does not have it, `BLOB_CORRUPT` if the key does not
   * decrypt it or it is not the spec that was ordered, and `MESSAGE_INVALID` if it is invalid.
   */
  async spec(
    { order, round }: Pick<LeaseRecord, "order"> & { readonly round?: Pick<FollowUpRun, "specDigest"> },
    secrets: LeaseSecrets,
  ): Promise<TaskSpec> {
    return decodeSpec(
      await taskKeyFromSecrets(secrets).open(await this.blobs.read(secrets.spec)),
      (round ?? order).specDigest,
    );
  }

  /** For callers that can do without the spec. */
  async specIfReadable(record: LeaseRecord): Promise<TaskSpec | undefined> {
    return record.key && this.spec(record, record.key).catch(() => undefined);
  }

  /** Stores an encrypted spec that has come with a request. Throws `BLOB_CORRUPT` unless it has this digest. */
  async putSpec(lease: ConsumerLease, digest: Digest, bytes: Uint8Array): Promise<void> {
    await this.blobs.put(savedPinPrefixOfKind(lease, "spec") + digest, digest, bytes);
  }

  /** Flushes a run's data to disk, and lets its consumer read the spec. Throws `BLOB_NOT_FOUND` if a file tree is missing. */
  async keep(lease: ConsumerLease, secrets: LeaseSecrets): Promise<void> {
    // A volume's initial tree is deleted after the first save, so it is checked here rather than before each attempt.
    await this.requireTrees(
      secrets,
      (secrets.volumes ?? []).flatMap(({ from }) => from?.root ?? []),
    );
    await this.blobs.add(savedPinPrefixOfKind(lease, "spec") + secrets.spec, [secrets.spec]);
    await Promise.all([
      this.blobs.sync(savedPinPrefixOfKind(lease, "spec")),
      this.blobs.sync(inputPinPrefix(lease)),
    ]);
  }

  /** Throws `BLOB_NOT_FOUND` unless the node has the spec and the root of every file tree that the run starts with. */
  async requireTrees(secrets: LeaseSecrets, more: readonly Digest[] = []): Promise<void> {
    const { spec, inputs, checkpoint, output } = secrets;
    const names = new Set([spec, ...more]);
    if (inputs !== undefined) names.add(inputs);
    for (const bundle of [checkpoint, output])
      if (bundle !== undefined)
        for (const name of [bundle, ...(await this.treesOf(bundle, secrets))])
          if (name !== undefined) names.add(name);
    const [missing] = await this.blobs.lacks([...names]);
    if (missing !== undefined)
      throw new DekuperError("BLOB_NOT_FOUND", `The node has no part ${missing}: send it, then start again.`);
  }

  /**
   * Returns the roots of a bundle's trees, by rank. Throws `BLOB_NOT_FOUND`, or `BLOB_CORRUPT` if the key does not decrypt
   * it.
   */
  async treesOf(bundle: Digest, secrets: LeaseSecrets): Promise<readonly (Digest | undefined)[]> {
    const { workers } = await openBundle(taskKeyFromSecrets(secrets), await this.blobs.read(bundle));
    return workers.map(({ tree }) => tree);
  }

  /** Tells whether any of these output trees holds more than scratch files. */
  async haveSavedWork(trees: readonly (Digest | undefined)[], secrets: LeaseSecrets): Promise<boolean> {
    const [key, read] = [taskKeyFromSecrets(secrets), (name: Digest) => this.blobs.read(name)];
    for (const tree of trees.filter((one) => one !== undefined)) {
      const root = await openRoot(key, tree, read);
      if (root.files > 0 || root.index.length > 1 || hasSavedWork(await openIndex(key, root, read)))
        return true;
    }
    return false;
  }
}

export function taskKeyFromSecrets({ seed, salt }: LeaseSecrets): TaskKey {
  return new TaskKey(hexToBytes(seed), salt);
}

/**
 * Returns the first field in which a decrypted spec differs from its envelope (its plaintext header), or undefined if they
 * match.
 */
export function findSpecMismatch(
  spec: TaskSpec,
  envelope: Envelope,
  lease: Pick<LeaseRecord, "sharedGpu"> = {},
): string | undefined {
  const actual = reservedBy(lease, envelopeOf(spec));
  const text = (value: unknown) => Buffer.from(canonicalJson(value ?? null)).toString();
  return (Object.keys(actual) as (keyof Envelope)[]).find((key) => text(actual[key]) !== text(envelope[key]));
}
