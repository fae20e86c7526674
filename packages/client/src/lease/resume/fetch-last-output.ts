import { type Digest, ranksOfSite } from "@dekuper/protocol";
import { type DownloadSummary, downloadAndCommit, type SiteBundle } from "../../data/download.ts";
import { bundleOf } from "../../data/saved-tree.ts";
import type { ResultSink } from "../../data/sink.ts";
import { downloadWindowOf } from "../../transport/transfers.ts";
import { collectSavedWork, type SavedWorkOptions } from "./find-saved.ts";

/**
 * Downloads the nodes' last, unsigned copy of the output of a run that ended without a result. If a node is gone, its
 * files come from `output`, a sink that `watchRun` has filled and that may be `sink` itself. Returns undefined if there is
 * no copy.
 */
export async function fetchLastOutput(
  options: Omit<SavedWorkOptions, "checkpoints" | "site"> & {
    readonly sink: ResultSink;
    /** Called with the bytes downloaded so far and the total. */
    readonly onProgress?: ((done: number, total: number) => void) | undefined;
  },
): Promise<DownloadSummary | undefined> {
  const { key, run, sink, onProgress } = options;
  const saved = await collectSavedWork(options, true);
  if (saved === undefined || !saved.outputs.some(Boolean)) return undefined;
  const spread = run.spec ?? { workers: saved.outputs.length };
  const bundles = new Map<number, SiteBundle>();
  for (let site = 0; site < (run.spec?.providers ?? 1); site++) {
    const trees = ranksOfSite(spread, site).map((rank) => saved.outputs[rank]);
    const bundle = await bundleOf(saved.key, trees);
    if (bundle === undefined) continue;
    const parts = new Map(bundle.parts.map((part) => [part.name, part]));
    const read = async (name: Digest) => (await parts.get(name)?.seal()) ?? new Uint8Array();
    bundles.set(site, { bundle: bundle.digest, read });
  }
  // The sink may have files that this copy lacks, or that a person has changed since.
  await sink.preserve?.({ id: `${run.taskId} last`, isRestored: true });
  const window = downloadWindowOf(options.links, run);
  return downloadAndCommit({ key, sink, bundles, spec: run.spec, onProgress, window });
}
