import { DekuperError } from "@dekuper/protocol";
import { checkpointSpecOf } from "../../data/checkpoint.ts";
import { type DownloadSummary, download, type SiteBundle } from "../../data/download.ts";
import { checkpointSink, isLocalDiskFull } from "../../data/sink.ts";
import type { KnownRun } from "../../model/run.ts";
import { downloadWindowOf } from "../../transport/transfers.ts";
import type { fetchCheckpoint } from "./fetch-checkpoint.ts";
import { SnapshotList } from "./snapshot-list.ts";
import { noEarlierSaveError, pickBeforeRestart, pickFilesAfterSnapshot } from "./snapshot-picks.ts";

type Options = Omit<Parameters<typeof fetchCheckpoint>[0], "run" | "previous" | "bucket"> & {
  readonly run: KnownRun;
};

/** The data that a run saved before a restart. A field is omitted if the run saved nothing for it. */
export interface EarlierSave {
  /** The last training step in the run's log at that time, if the log shows steps. */
  readonly step?: number | undefined;
  /** The working folder and /output, in the sink's `output/`. */
  readonly output?: DownloadSummary | undefined;
  /** CHECKPOINT_DIR, in the sink's `checkpoint/`. */
  readonly checkpoint?: DownloadSummary | undefined;
}

/**
 * Downloads what a run saved before its commands restarted after a crash, move, replacement or resume. If there are
 * several such snapshots, it takes the one with the highest step. Throws `NOT_FOUND` if there is none, for example because
 * training has since passed that step.
 */
export function fetchEarlier(options: Options): Promise<EarlierSave> {
  return fetchPickedSnapshot(options, pickBeforeRestart, noEarlierSaveError);
}

/**
 * Downloads the latest files that were not used for a restart, such as an interrupted save. Throws `NOT_FOUND` if there
 * are none.
 */
export function fetchFilesAfterSnapshot(options: Options): Promise<EarlierSave> {
  const noneError = (): DekuperError =>
    new DekuperError("NOT_FOUND", "The provider has no files that are newer than the run's snapshot.", {
      hint: "`dekuper fetch` gets the result, and `dekuper fetch --checkpoint` the snapshot's CHECKPOINT_DIR.",
    });
  return fetchPickedSnapshot(options, pickFilesAfterSnapshot, noneError);
}

async function fetchPickedSnapshot(
  options: Options,
  pick: typeof pickBeforeRestart,
  noneError: () => DekuperError,
): Promise<EarlierSave> {
  const { key, run, sink, onProgress } = options;
  const sites = await Promise.all(run.leases.map((_, site) => pick(new SnapshotList(options, site))));
  const spec = checkpointSpecOf(run.spec);
  const window = downloadWindowOf(options.links, run);
  const saved: { output?: DownloadSummary; checkpoint?: DownloadSummary } = {};
  try {
    for (const folder of ["output", "checkpoint"] as const) {
      const bundles = new Map<number, SiteBundle>();
      for (const [site, found] of sites.entries())
        if (found?.[folder]) bundles.set(site, { bundle: found[folder], read: found.read });
      const to = folder === "output" ? sink : checkpointSink(sink, saved.output !== undefined);
      if (bundles.size > 0)
        saved[folder] = await download({ key, sink: to, bundles, spec, onProgress, window });
    }
    if ((saved.output ?? saved.checkpoint) === undefined) throw noneError();
    await sink.commit();
  } catch (error) {
    if (isLocalDiskFull(error)) await sink.abort();
    throw error;
  }
  return { ...saved, step: sites.find((found) => found?.step !== undefined)?.step };
}
