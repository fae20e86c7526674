import {
  canonicalJson,
  DekuperError,
  type Digest,
  decodeSpec,
  type Envelope,
  envelopeOf,
  type LeaseRef,
  openBundle,
  TaskKey,
  type TaskSpec,
} from "@dekuper/protocol";
import { hexToBytes } from "viem";
import type { LeaseRecord, LeaseSecrets, Round } from "../journal/leases.ts";
import type { PartJournal } from "../journal/parts.ts";
import type { BlobStore } from "../store/blob-store.ts";

/** The tasks' sealed data on the node's disk. The daemon decrypts only specs and bundles. */
export class Material {
  private readonly blobs: Pick<BlobStore, "touch" | "read" | "retain">;
  private readonly parts: Pick<PartJournal, "inputsOf">;

  constructor(blobs: Pick<BlobStore, "touch" | "read" | "retain">, parts: Pick<PartJournal, "inputsOf">) {
    this.blobs = blobs;
    this.parts = parts;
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

  /**
   * Keeps all data of a run until a Unix time. Without a time, it only checks that all parts exist. Throws
   * `BLOB_NOT_FOUND` if one is missing.
   */
  async retain(lease: LeaseRef, secrets: LeaseSecrets, until?: number): Promise<void> {
    const { spec, inputs, checkpoint, output } = secrets;
    const names = new Set([spec, ...this.parts.inputsOf(lease)]);
    if (inputs !== undefined) names.add(inputs);
    for (const { from } of secrets.volumes ?? []) if (from !== undefined) names.add(from.root);
    for (const bundle of [checkpoint, output])
      if (bundle !== undefined)
        for (const name of [bundle, ...(await this.treesOf(bundle, secrets))])
          if (name !== undefined) names.add(name);
    const here = new Set(await this.blobs.touch([...names]));
    for (const name of names)
      if (!here.has(name))
        throw new DekuperError("BLOB_NOT_FOUND", `The node has no part ${name}: send it, then start again.`);
    if (until !== undefined) await this.blobs.retain([...names], until);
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
