import { type BundleInfo, DekuperError, isDekuperError } from "@dekuper/protocol";
import { taskKeyOf } from "../account/keys.ts";
import { type CheckpointBucket, checkpointsIn } from "../data/bucket-checkpoints.ts";
import type { Checkpoints } from "../data/checkpoint.ts";
import { commitDownload, type Delivered, type SiteBundle } from "../data/download.ts";
import type { LeaseAt } from "../runs/run.ts";
import type { fetchRun } from "./fetch.ts";

type Options = Omit<Parameters<typeof fetchRun>[0], "market"> & {
  /** The copies that `watchRun` made. They stand in for nodes that are lost, or have deleted the run. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The folder of the spec's `checkpoints`, which stands in too. */
  readonly bucket?: CheckpointBucket | undefined;
  /** Fetches the checkpoint before the newest one. */
  readonly previous?: boolean | undefined;
};

/**
 * Downloads the newest checkpoint of each provider into a sink, while the run goes on or after its end. Throws
 * `NOT_FOUND` if the run has no such checkpoint.
 */
export async function fetchCheckpoint(options: Options): Promise<Delivered> {
  const { key, run, sink, previous, onProgress } = options;
  const bundles = new Map<number, SiteBundle>();
  for (const [site, lease] of run.leases.entries()) {
    const found = await checkpointAt(options, lease, site);
    if (found !== undefined) bundles.set(site, found);
  }
  if (bundles.size === 0)
    throw new DekuperError(
      "NOT_FOUND",
      previous === true
        ? "Neither the provider nor this machine has a checkpoint before the run's last one."
        : "The run has saved nothing in $CHECKPOINT_DIR.",
    );
  const spec = run.spec && { ...run.spec, output: { maxBytes: run.spec.resources.storageMiB * 2 ** 20 } };
  return commitDownload({ key, sink, bundles, spec, onProgress });
}

async function checkpointAt(
  { links, key, run, checkpoints, bucket, previous, signal }: Options,
  { node, taskId, index }: LeaseAt,
  site: number,
): Promise<SiteBundle | undefined> {
  const store = checkpoints?.(site);
  const asked = links.ask(node, "status", { taskId, index }, signal);
  const status = await asked.catch(() => undefined);
  const inBucket = bucket && run.spec && checkpointsIn(bucket, taskKeyOf(key, run.spec.salt), run, site);
  const uploaded = (await (status?.checkpoint ? inBucket?.catch(() => []) : inBucket)) ?? [];
  const held = [await store?.newest(), await store?.previous?.(), ...uploaded]
    .filter((one) => one !== undefined)
    .sort((one, other) => other.takenAt - one.takenAt);
  if (held.length === 0) await asked;
  const readHere: SiteBundle["read"] = async (name) =>
    store && (await store.size(name)) ? store.read(name) : links.get(node, name, signal);
  const known: (BundleInfo | undefined)[] = [status?.checkpoint, status?.previousCheckpoint, ...held];
  const [newest, ...older] = new Set(known.flatMap((bundle) => bundle?.digest ?? []));
  // A node that has deleted a run's data still names it. Then this machine's copy is the best there is.
  const mine = held[0]?.digest;
  let deleted: unknown;
  for (const bundle of previous === true ? older : [newest, mine]) {
    if (bundle === undefined) continue;
    // A node that runs may write over its older files in the bucket.
    const isAtNode = status?.phase === "running" && known.slice(0, 2).some((one) => one?.digest === bundle);
    const read = uploaded.find(({ digest }) => digest === bundle && !isAtNode)?.read ?? readHere;
    try {
      await read(bundle);
      return { bundle, read };
    } catch (error) {
      if (!isDekuperError(error, "BLOB_NOT_FOUND") && !isDekuperError(error, "NOT_FOUND")) throw error;
      deleted = error;
    }
  }
  if (deleted !== undefined) throw deleted;
  return undefined;
}
