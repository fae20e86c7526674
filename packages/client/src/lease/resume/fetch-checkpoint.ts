import { DekuperError, type Digest } from "@dekuper/protocol";
import type { CheckpointBucket } from "../../data/bucket-checkpoints.ts";
import { type Checkpoints, checkpointSpecOf } from "../../data/checkpoint.ts";
import { type DownloadSummary, downloadAndCommit, type SiteBundle } from "../../data/download.ts";
import type { fetchRun } from "../../data/fetch-result.ts";
import { downloadWindowOf } from "../../transport/transfers.ts";
import { SnapshotList } from "./snapshot-list.ts";
import { pickCheckpoint } from "./snapshot-picks.ts";

type Options = Omit<Parameters<typeof fetchRun>[0], "market"> & {
  /** The local copies that `watchRun` made. They are used if a node is lost or has deleted the run. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The bucket folder in the spec's `checkpoints`, which is another fallback. */
  readonly bucket?: CheckpointBucket | undefined;
  /** Fetches the checkpoint before the newest one. */
  readonly previous?: boolean | undefined;
};

export interface FetchedCheckpoint extends DownloadSummary {
  /** @internal The digest of each site's checkpoint. */
  readonly digests: readonly Digest[];
  /**
   * Set if a copy stands in for a provider's own checkpoint. `deleted` means that the provider had a newer one, and
   * `unconfirmed` that it does not say. `takenAt` is the copy's Unix time.
   */
  readonly older?:
    | {
        readonly last: "deleted" | "unconfirmed";
        readonly takenAt: number;
        readonly step?: number | undefined;
      }
    | undefined;
}

/**
 * Downloads each provider's newest checkpoint into a sink, during or after the run. If only an older one is left, it
 * downloads that, and sets `older`. Throws `NOT_FOUND` if the run has no such checkpoint.
 */
export async function fetchCheckpoint(options: Options): Promise<FetchedCheckpoint> {
  const { key, run, sink, previous, onProgress } = options;
  const bundles = new Map<number, SiteBundle>();
  let older: FetchedCheckpoint["older"];
  let isAtProvider = false;
  for (const site of run.leases.keys()) {
    const list = new SnapshotList(options, site);
    const found = await pickCheckpoint(list, previous === true);
    isAtProvider ||= list.status !== undefined;
    if (found?.checkpoint === undefined) continue;
    const { checkpoint, read, takenAt, step } = found;
    bundles.set(site, { bundle: checkpoint, read });
    if (previous || older?.last === "deleted") continue;
    if (list.status === undefined) older = { last: "unconfirmed", takenAt, step };
    else if ((list.status.checkpoint?.digest ?? checkpoint) !== checkpoint)
      older = { last: "deleted", takenAt, step };
  }
  if (bundles.size === 0 && !isAtProvider && !previous)
    throw new DekuperError(
      "NOT_FOUND",
      "The provider has deleted the run, and this machine finds no checkpoint of it.",
      {
        hint: "That of a success was delivered into its result folder, as `checkpoint/`. Look where you have moved it.",
      },
    );
  if (bundles.size === 0)
    throw new DekuperError(
      "NOT_FOUND",
      previous === true
        ? "Neither the provider nor this machine has a checkpoint before the run's last one."
        : run.spec?.skipsFinalCheckpoint
          ? "No snapshot has a checkpoint of this run, and its task skips the final one."
          : "The run has saved nothing in $CHECKPOINT_DIR.",
      {
        hint: "Files in the working folder and in /output come with `dekuper fetch`, once the run has ended.",
      },
    );
  const summary = await downloadAndCommit({
    key,
    sink,
    bundles,
    spec: checkpointSpecOf(run.spec),
    onProgress,
    window: downloadWindowOf(options.links, run),
  });
  return { ...summary, digests: [...bundles.values()].map(({ bundle }) => bundle), ...(older && { older }) };
}
