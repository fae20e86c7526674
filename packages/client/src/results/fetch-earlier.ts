import { type Delivered, download, type SiteBundle } from "../data/download.ts";
import { isOwnDiskFull } from "../data/own-disk.ts";
import { OUTPUT, type ResultFile, type ResultSink } from "../data/sink.ts";
import { furthestAt, noEarlierSave, readerOf } from "../resume/find-earlier.ts";
import type { KnownRun } from "../runs/run.ts";
import type { fetchCheckpoint } from "./fetch-checkpoint.ts";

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
export async function fetchEarlier(options: Options): Promise<EarlierSave> {
  const { key, run, sink, onProgress } = options;
  const sites = await Promise.all(run.leases.map((_, site) => furthestAt(options, site)));
  const spec = run.spec && { ...run.spec, output: { maxBytes: run.spec.resources.storageMiB * 2 ** 20 } };
  const saved: { output?: Delivered; checkpoint?: Delivered } = {};
  try {
    for (const folder of ["output", "checkpoint"] as const) {
      const bundles = new Map<number, SiteBundle>();
      for (const [site, found] of sites.entries())
        if (found?.[folder])
          bundles.set(site, { bundle: found[folder], read: readerOf(options, site, found) });
      const to = folder === "output" ? sink : below("checkpoint/", sink, saved.output !== undefined);
      if (bundles.size > 0) saved[folder] = await download({ key, sink: to, bundles, spec, onProgress });
    }
    if ((saved.output ?? saved.checkpoint) === undefined) throw noEarlierSave();
    await sink.commit();
  } catch (error) {
    if (isOwnDiskFull(error)) await sink.abort();
    throw error;
  }
  return { ...saved, step: sites.find((found) => found?.step !== undefined)?.step };
}

/** Puts a download into another folder of a sink. `hasBegun`: it joins the state that the one before has begun. */
function below(folder: string, sink: ResultSink, hasBegun: boolean): ResultSink {
  const placed = (path: string): string => folder + path.slice(OUTPUT.length);
  const moved = (file: ResultFile): ResultFile => ({ ...file, path: placed(file.path) });
  return {
    begin: async (salt) => (hasBegun ? undefined : sink.begin(salt)),
    has: (file) => sink.has(moved(file)),
    expect: (bytes) => sink.expect?.(bytes),
    file: (file) => sink.file(moved(file)),
    link: (path, target, origin) => sink.link(placed(path), target, origin),
    makeFolder: (path, mode, origin) => sink.makeFolder(placed(path), mode, origin),
    commit: () => sink.commit(),
    abort: () => sink.abort(),
  };
}
