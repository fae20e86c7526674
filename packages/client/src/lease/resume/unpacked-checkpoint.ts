/** Serves a final checkpoint from the plain files of a result folder, as if they were still encrypted chunks. */
import { DekuperError, type Digest, type ReadPart, type TreePart, workersOfSite } from "@dekuper/protocol";
import type { UnpackedCheckpoint } from "../../data/checkpoint.ts";
import { encryptOutputCopy } from "../../data/output-copy.ts";
import { bundleOf } from "../../data/saved-tree.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import type { KnownRun } from "../../model/run.ts";

interface Reader {
  readonly key: SpendingKey;
  readonly run: KnownRun;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Returns a reader of one site's checkpoint, which encrypts the files when it is first used. The new chunks have other
 * names than the provider's, so the provider's digest stands for the new bundle. Returns undefined if this machine cannot
 * tell which workers the site had.
 */
export function unpackedReaderOf(
  { key, run: { spec, leases }, signal }: Reader,
  site: number,
  { digest, copy }: UnpackedCheckpoint,
): ReadPart | undefined {
  if (spec === undefined && leases.length > 1) return undefined;
  const encrypt = async (): Promise<ReadonlyMap<Digest, TreePart>> => {
    const taskKey = taskKeyOf(key, copy.salt);
    const each = spec && workersOfSite(spec);
    const isWanted = (rank: number): boolean => each === undefined || Math.floor(rank / each) === site;
    const all = await encryptOutputCopy(taskKey, copy, { workers: spec?.workers ?? 1, isWanted }, signal);
    const trees = each === undefined ? all : Array.from({ length: each }, (_, at) => all[site * each + at]);
    const bundle = await bundleOf(taskKey, trees);
    return new Map(bundle?.parts.map((part) => [part.name === bundle.digest ? digest : part.name, part]));
  };
  let encrypting: ReturnType<typeof encrypt> | undefined;
  return async (name) => {
    encrypting ??= encrypt();
    const part = (await encrypting).get(name);
    if (part !== undefined) return part.seal();
    throw new DekuperError("BLOB_NOT_FOUND", "The result folder lacks a part of the checkpoint.");
  };
}
