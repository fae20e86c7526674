import { DekuperError, type Digest, isDekuperError, type RunStatus } from "@dekuper/protocol";
import { type Delivered, download, type SiteBundle } from "../data/download.ts";
import { isOwnDiskFull } from "../data/own-disk.ts";
import { OUTPUT, type ResultFile, type ResultSink } from "../data/sink.ts";
import { askStatus } from "../peer/status.ts";
import { type KnownRun, type LeaseAt, leasesAt } from "../runs/run.ts";
import { lastStepOf } from "../runs/steps.ts";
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

/** A save of one site: at a node, or else on this machine. */
interface Found {
  readonly node?: LeaseAt["node"];
  readonly step: number | undefined;
  readonly checkpoint?: Digest | undefined;
  readonly output?: Digest | undefined;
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
    if ((saved.output ?? saved.checkpoint) === undefined) throw nothing();
    await sink.commit();
  } catch (error) {
    if (isOwnDiskFull(error)) await sink.abort();
    throw error;
  }
  return { ...saved, step: sites.find((found) => found?.step !== undefined)?.step };
}

const nothing = (): DekuperError =>
  new DekuperError("NOT_FOUND", "Neither a provider nor this machine has a save from before a restart.", {
    hint: "It goes once the steps have come further, or with the result. Look for `earlier-1` in the result folder.",
  });

/** Asks the site's node, and those before it that may have come further. */
async function furthestAt(options: Options, site: number): Promise<Found | undefined> {
  const { links, run, checkpoints, signal } = options;
  const [own, ...former] = leasesAt(run, site).reverse() as [LeaseAt, ...ReturnType<typeof leasesAt>];
  let [best, silence]: [Found | undefined, unknown] = [undefined, undefined];
  const ask = (lease: LeaseAt): Promise<RunStatus | undefined> =>
    askStatus(links, lease, signal).catch((error: unknown) => {
      signal?.throwIfAborted();
      if (lease === own && !isDekuperError(error, "NOT_FOUND")) silence = error;
      return undefined;
    });
  const isFurther = (step = -1): boolean =>
    best === undefined || step > (best.step ?? Number.POSITIVE_INFINITY);
  /** A node that has deleted a run's data still names it. */
  const consider = async (found: Found | undefined): Promise<void> => {
    const digest = found?.output ?? found?.checkpoint;
    if (found === undefined || digest === undefined || !isFurther(found.step)) return;
    const read = readerOf(options, site, found);
    if (await read(digest).then(Boolean, () => signal?.throwIfAborted())) best = found;
  };
  await consider(earlierIn(own, await ask(own)));
  for (const lease of former) {
    const steps = lease.progress?.attempts.map(({ steps }) => steps?.last ?? -1) ?? [];
    const status = isFurther(Math.max(-1, ...steps)) ? await ask(lease) : undefined;
    const { checkpoint, output, result, attempts } = status ?? {};
    const last = { checkpoint: checkpoint?.digest, output: result?.statement.delivery ?? output?.digest };
    await consider({ node: lease.node, step: lastStepOf(attempts), ...last });
    await consider(earlierIn(lease, status));
  }
  const copy = await checkpoints?.(site).earlier?.();
  await consider(copy && { step: copy.step, checkpoint: copy.digest });
  if (best === undefined && silence !== undefined) throw silence;
  return best;
}

function earlierIn({ node }: LeaseAt, status: RunStatus | undefined): Found | undefined {
  const { step, checkpoint, output } = status?.earlier ?? {};
  return { node, step, checkpoint: checkpoint?.digest, output: output?.digest };
}

/** Parts that this machine has are not downloaded again. */
function readerOf(
  { links, checkpoints, signal }: Options,
  site: number,
  { node }: Found,
): SiteBundle["read"] {
  const store = checkpoints?.(site);
  return async (name) =>
    store && (node === undefined || (await store.size(name)))
      ? store.read(name)
      : links.get(node as LeaseAt["node"], name, signal);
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
