import { type Digest, isDekuperError, type RunStatus, workersOfSite } from "@dekuper/protocol";
import type { Hex } from "viem";
import { type SpendingKey, taskKeyOf } from "../account/keys.ts";
import { type Checkpoints, saltOf } from "../data/checkpoint.ts";
import { sealCopy } from "../data/output-copy.ts";
import type { Restore } from "../data/restore.ts";
import { openTrees, type SavedTree, type SavedTrees } from "../data/saved-tree.ts";
import type { ResultSink } from "../data/sink.ts";
import type { Links } from "../peer/links.ts";
import type { LeaseAt, Run, RunRef } from "../runs/run.ts";

const ANSWER_MS = 20_000;

/** A run, with what this machine's record says about it, if there is one. */
export type KnownRun = RunRef & Partial<Omit<Run, keyof RunRef>>;

/** The checkpoints and files that a run has saved. */
export interface SavedWork extends Restore {
  readonly run: KnownRun;
  /** A task that goes on from this data must be prepared with this salt. */
  readonly salt: Hex;
  /** Files of this machine's copy that are left out, because they were changed or deleted here. */
  readonly edited: readonly string[];
}

export interface SavedWorkOptions {
  /** Without it, only this machine's copies count. */
  readonly links?: Pick<Links, "ask" | "get"> | undefined;
  readonly key: SpendingKey;
  readonly run: KnownRun;
  /** The checkpoints that `watchRun` copied. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The sink into which `watchRun` or `fetchRun` copied the output. */
  readonly output?: Pick<ResultSink, "copy"> | undefined;
  /** Default: all sites. */
  readonly site?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Finds what a run has saved: at its nodes while they keep it, and otherwise in this machine's copies. It downloads only lists of
 * files. Returns undefined if there is nothing to go on from.
 */
export async function findSavedWork(options: SavedWorkOptions): Promise<SavedWork | undefined> {
  const { key, run, signal } = options;
  const isWanted = (site: number) => site === (options.site ?? site);
  const sites = await Promise.all(
    run.leases.map((lease, site) => (isWanted(site) ? savedAt(options, lease, site) : undefined)),
  );
  const salt = run.spec?.salt ?? sites.find((site) => site?.salt !== undefined)?.salt;
  if (salt === undefined) return undefined;
  const taskKey = taskKeyOf(key, salt);
  const each = run.spec ? workersOfSite(run.spec) : Math.max(...sites.map((at) => at?.output?.length ?? 0));
  const lacks = (site: number) => isWanted(site) && sites[site]?.output === undefined;
  const found = sites.some((_, site) => lacks(site)) ? await options.output?.copy?.() : undefined;
  const copy = found?.salt === salt ? found : undefined;
  const ranks = {
    workers: run.spec?.workers ?? each * sites.length,
    isWanted: (rank: number) => lacks(sites.length === 1 ? 0 : Math.floor(rank / each)),
  };
  const outputs: (SavedTree | undefined)[] = copy ? [...(await sealCopy(taskKey, copy, ranks, signal))] : [];
  for (const [site, at] of sites.entries())
    for (const [place, tree] of at?.output?.entries() ?? []) outputs[site * each + place] = tree;
  const checkpoints = sites.map((at) => at?.checkpoint ?? []);
  if (![...outputs, ...checkpoints.flat()].some(Boolean)) return undefined;
  return { run, salt, key: taskKey, checkpoints, outputs: Array.from(outputs), edited: copy?.edited ?? [] };
}

interface SavedAtSite {
  readonly salt: Hex | undefined;
  readonly checkpoint: SavedTrees | undefined;
  readonly output: SavedTrees | undefined;
}

async function savedAt(options: SavedWorkOptions, lease: LeaseAt, site: number): Promise<SavedAtSite> {
  const { links, key, run, signal } = options;
  const store = options.checkpoints?.(site);
  const read = async (name: Digest) =>
    links === undefined || (await store?.size(name)) !== undefined
      ? (store?.read(name) ?? new Uint8Array())
      : links.get(lease.node, name, signal);
  let salt = run.spec?.salt;
  /** Returns undefined if the node has deleted the bundle, or is gone. */
  const open = async (bundle: Digest | undefined, node?: LeaseAt["node"]) => {
    if (bundle === undefined) return undefined;
    try {
      salt ??= saltOf(await read(bundle));
      return await openTrees(taskKeyOf(key, salt), bundle, read, node);
    } catch (error) {
      signal?.throwIfAborted();
      if (!isDekuperError(error) || error.code === "VERSION_UNSUPPORTED") throw error;
      return undefined;
    }
  };
  const status = links && (await statusOf(links, lease, signal));
  const checkpoint =
    (await open(status?.checkpoint?.digest)) ?? (await open((await store?.newest())?.digest));
  const output = await open(status?.result?.statement.delivery ?? status?.output?.digest, lease.node);
  return { salt, checkpoint, output: output?.some(Boolean) ? output : undefined };
}

/** Returns undefined if the node is gone, or has forgotten the lease. */
export async function statusOf(
  links: Pick<Links, "ask">,
  { node, taskId, index }: LeaseAt,
  signal?: AbortSignal,
): Promise<RunStatus | undefined> {
  const until = AbortSignal.any([AbortSignal.timeout(ANSWER_MS), ...(signal ? [signal] : [])]);
  return links.ask(node, "status", { taskId, index }, until).catch((error: unknown) => {
    signal?.throwIfAborted();
    if (isDekuperError(error, "VERSION_UNSUPPORTED")) throw error; // it may have newer data than this machine
    return undefined;
  });
}
