import { DekuperError } from "@dekuper/protocol";
import { type Delivered, download, type SiteBundle } from "../../data/download.ts";
import { isOwnDiskFull, sinkBelow } from "../../data/sink.ts";
import type { KnownRun } from "../../model/run.ts";
import type { fetchCheckpoint } from "./fetch-checkpoint.ts";
import { SnapshotList } from "./snapshot-list.ts";
import { noEarlierSave, pickEarlier, pickNewer } from "./snapshot-picks.ts";

type Options = Omit<Parameters<typeof fetchCheckpoint>[0], "run" | "previous" | "bucket"> & {
  readonly run: KnownRun;
};

/** What a run had saved before a restart. A part that it had not saved is missing. */
export interface EarlierSave {
  /** The last step in its log by then, if that names steps. */
  readonly step?: number | undefined;
  /** The working folder and /output, in the sink's `output/`. */
  readonly output?: Delivered | undefined;
  /** CHECKPOINT_DIR, in the sink's `checkpoint/`. */
  readonly checkpoint?: Delivered | undefined;
}

/**
 * Downloads what a run had saved before its commands started again: after a crash, a move, a replacement or a resume. Of several
 * such saves, it takes the one that had come furthest. Throws `NOT_FOUND` if there is none, as when the steps have come further since.
 */
export function fetchEarlier(options: Options): Promise<EarlierSave> {
  return fetchPick(options, pickEarlier, noEarlierSave);
}

/** Downloads the last files that no restart has taken, such as a save that was cut short. Throws `NOT_FOUND` if there are none. */
export function fetchNewer(options: Options): Promise<EarlierSave> {
  const noneError = (): DekuperError =>
    new DekuperError("NOT_FOUND", "The provider has no files that are newer than the run's snapshot.", {
      hint: "`dekuper fetch` gets the result, and `dekuper fetch --checkpoint` the snapshot's CHECKPOINT_DIR.",
    });
  return fetchPick(options, pickNewer, noneError);
}

async function fetchPick(
  options: Options,
  pick: typeof pickEarlier,
  noneError: () => DekuperError,
): Promise<EarlierSave> {
  const { key, run, sink, onProgress } = options;
  const sites = await Promise.all(run.leases.map((_, site) => pick(new SnapshotList(options, site))));
  const spec = run.spec && { ...run.spec, output: { maxBytes: run.spec.resources.storageMiB * 2 ** 20 } };
  const saved: { output?: Delivered; checkpoint?: Delivered } = {};
  try {
    for (const folder of ["output", "checkpoint"] as const) {
      const bundles = new Map<number, SiteBundle>();
      for (const [site, found] of sites.entries())
        if (found?.[folder]) bundles.set(site, { bundle: found[folder], read: found.read });
      const to = folder === "output" ? sink : sinkBelow("checkpoint/", sink, saved.output !== undefined);
      if (bundles.size > 0) saved[folder] = await download({ key, sink: to, bundles, spec, onProgress });
    }
    if ((saved.output ?? saved.checkpoint) === undefined) throw noneError();
    await sink.commit();
  } catch (error) {
    if (isOwnDiskFull(error)) await sink.abort();
    throw error;
  }
  return { ...saved, step: sites.find((found) => found?.step !== undefined)?.step };
}
