/** Finds what a run had saved before its commands started again. */
import { DekuperError, type Digest, isDekuperError, type RunStatus } from "@dekuper/protocol";
import type { Checkpoints } from "../data/checkpoint.ts";
import type { SiteBundle } from "../data/download.ts";
import type { Links } from "../peer/links.ts";
import { askStatus } from "../peer/status.ts";
import { type KnownRun, type LeaseAt, leasesAt } from "../runs/run.ts";
import { lastStepOf } from "../runs/steps.ts";

interface Options {
  readonly links: Pick<Links, "ask" | "get">;
  readonly run: KnownRun;
  readonly checkpoints?: Checkpoints | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A save of one site: at a node, or else on this machine. */
interface Found {
  readonly node?: LeaseAt["node"];
  readonly step: number | undefined;
  readonly checkpoint?: Digest | undefined;
  readonly output?: Digest | undefined;
}

export const noEarlierSave = (): DekuperError =>
  new DekuperError("NOT_FOUND", "Neither a provider nor this machine has a save from before a restart.", {
    hint: "It goes once the steps have come further, or with the result. Look for `earlier-1` in the result folder.",
  });

/** Asks the site's node, and those before it that may have come further. */
export async function furthestAt(options: Options, site: number): Promise<Found | undefined> {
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
export function readerOf(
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
