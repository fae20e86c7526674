import {
  canonicalJson,
  DekuperError,
  type Digest,
  decodeSpec,
  type Envelope,
  envelopeOf,
  openBundle,
  TaskKey,
  type TaskSpec,
} from "@dekuper/protocol";
import { hexToBytes } from "viem";
import type { LeaseRecord, LeaseSecrets, Round } from "../journal/leases.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { givenTo, type Owned, savedAs } from "../store/pins.ts";

/** The tasks' sealed data on the node's disk. The daemon decrypts only specs and bundles. */
export class Material {
  private readonly blobs: Pick<BlobStore, "lacks" | "read" | "add" | "sync">;

  constructor(blobs: Material["blobs"]) {
    this.blobs = blobs;
  }

  /**
   * Opens a task's spec. Throws `BLOB_NOT_FOUND` if it is not here, `BLOB_CORRUPT` if the key does not open it or it is not the
   * one that was ordered, and `MESSAGE_INVALID` if it is not valid.
   */
  async spec(
    { order, round }: Pick<LeaseRecord, "order"> & { readonly round?: Pick<Round, "specDigest"> },
    secrets: LeaseSecrets,
  ): Promise<TaskSpec> {
    return decodeSpec(
      await keyOf(secrets).open(await this.blobs.read(secrets.spec)),
      (round ?? order).specDigest,
    );
  }

  /** Makes a run's data survive a power cut, and lets its consumer read the spec. Throws `BLOB_NOT_FOUND` if a tree is missing. */
  async keep(lease: Owned, secrets: LeaseSecrets): Promise<void> {
    // What a volume begins with goes after its first save, so later attempts do not ask for it.
    await this.requireTrees(
      secrets,
      (secrets.volumes ?? []).flatMap(({ from }) => from?.root ?? []),
    );
    await this.blobs.add(savedAs(lease, "spec") + secrets.spec, [secrets.spec]);
    await Promise.all([this.blobs.sync(savedAs(lease, "spec")), this.blobs.sync(givenTo(lease))]);
  }

  /** Throws `BLOB_NOT_FOUND` unless the roots of all that a run begins with are here. */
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

  /** The roots of a bundle's trees, by rank. Throws `BLOB_NOT_FOUND`, or `BLOB_CORRUPT` if the key does not open it. */
  async treesOf(bundle: Digest, secrets: LeaseSecrets): Promise<readonly (Digest | undefined)[]> {
    const { workers } = await openBundle(keyOf(secrets), await this.blobs.read(bundle));
    return workers.map(({ tree }) => tree);
  }
}

export function keyOf({ seed, salt }: LeaseSecrets): TaskKey {
  return new TaskKey(hexToBytes(seed), salt);
}

/** Returns the first field in which a decrypted spec differs from its envelope, or undefined if they match. */
export function differenceOf(spec: TaskSpec, envelope: Envelope): string | undefined {
  const actual = envelopeOf(spec);
  const text = (value: unknown) => Buffer.from(canonicalJson(value ?? null)).toString();
  return (Object.keys(actual) as (keyof Envelope)[]).find((key) => text(actual[key]) !== text(envelope[key]));
}
