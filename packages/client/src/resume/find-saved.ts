import { type Digest, isDekuperError, type Reached, type RunStatus, workersOfSite } from "@dekuper/protocol";
import type { Hex } from "viem";
import { type SpendingKey, taskKeyOf } from "../account/keys.ts";
import { type BucketCheckpoint, type CheckpointBucket, checkpointsIn } from "../data/bucket-checkpoints.ts";
import { type Checkpoints, saltOf } from "../data/checkpoint.ts";
import { sealCopy } from "../data/output-copy.ts";
import type { Restore } from "../data/restore.ts";
import { openTrees, type SavedTree, type SavedTrees } from "../data/saved-tree.ts";
import type { ResultSink } from "../data/sink.ts";
import type { Links } from "../peer/links.ts";
import { askStatus } from "../peer/status.ts";
import { type KnownRun, type LeaseAt, leasesAt } from "../runs/run.ts";
import { reachedBy } from "../runs/steps.ts";
import { furthestAt } from "./find-earlier.ts";

/** A node that is slow still has the newest state. In milliseconds. */
const STATUS_MS = 20_000;

/** The checkpoints and files that a run has saved. */
export interface SavedWork extends Restore {
  readonly run: KnownRun;
  /** A task that goes on from this data must be prepared with this salt. */
  readonly salt: Hex;
  /** Files of this machine's copy that are left out, because they were changed or deleted here. */
  readonly edited: readonly string[];
  /** When the newest of the checkpoints was taken, Unix time. */
  readonly checkpointAt?: number | undefined;
  /** When the newest of the checkpoints and files was saved, Unix time. */
  readonly savedAt?: number | undefined;
  /** Nodes that did not answer, and may have newer work. */
  readonly silent?: readonly LeaseAt["node"][] | undefined;
}

export interface SavedWorkOptions {
  /** Without it, only this machine's copies count. */
  readonly links?: (Pick<Links, "ask" | "get"> & Partial<Pick<Links, "isSilent">>) | undefined;
  readonly key: SpendingKey;
  readonly run: KnownRun;
  /** The checkpoints that `watchRun` copied. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The folder of the spec's `checkpoints`. */
  readonly bucket?: CheckpointBucket | undefined;
  /** A node that is known to be lost. */
  readonly unasked?: LeaseAt["node"] | undefined;
  /** The sink into which `watchRun` or `fetchRun` copied the output. */
  readonly output?: Pick<ResultSink, "copy"> | undefined;
  /** Takes the save from before a restart, as `fetchEarlier` does, and not the newest. */
  readonly earlier?: boolean | undefined;
  /** Default: all sites. */
  readonly site?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Finds what a run has saved: at its nodes while they keep it, and otherwise in its bucket and in this machine's copies. It downloads only lists of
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
  const lacks = (site: number) => !options.earlier && isWanted(site) && sites[site]?.output === undefined;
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
  const checkpointAt = Math.max(...sites.map((at) => at?.takenAt ?? 0));
  const files = outputs.flatMap((tree) => tree?.index.files ?? []);
  return {
    run,
    salt,
    checkpointAt,
    savedAt: files.reduce((newest, { mtime }) => Math.max(newest, Math.floor(mtime / 1000)), checkpointAt),
    silent: run.leases.flatMap(({ node }, site) => (sites[site]?.isSilent ? node : [])),
    reached: sites.find((at) => at?.reached !== undefined)?.reached,
    key: taskKey,
    checkpoints,
    outputs: Array.from(outputs),
    edited: copy?.edited ?? [],
  };
}

interface SavedAtSite {
  readonly salt: Hex | undefined;
  readonly checkpoint?: SavedTrees | undefined;
  readonly takenAt?: number;
  readonly isSilent: boolean;
  readonly reached: Reached | undefined;
  readonly output: SavedTrees | undefined;
}

/** A bundle at a node, in a bucket, or else on this machine. */
type Source = Pick<BucketCheckpoint, "digest" | "takenAt"> &
  Partial<BucketCheckpoint & Pick<LeaseAt, "node">>;

async function savedAt(options: SavedWorkOptions, lease: LeaseAt, site: number): Promise<SavedAtSite> {
  const { links, key, run, bucket, signal } = options;
  const store = options.checkpoints?.(site);
  let salt = run.spec?.salt;
  /** Returns undefined if the bundle is deleted, or its node is gone. */
  const open = async (source: Source | undefined): Promise<SavedTrees | undefined> => {
    if (source === undefined) return undefined;
    const { digest, node, link } = source;
    const read = async (name: Digest): Promise<Uint8Array> => {
      const isHere = (await store?.size(name)) !== undefined;
      const far = isHere ? undefined : (source.read?.(name) ?? (node && links?.get(node, name, signal)));
      return far ?? store?.read(name) ?? new Uint8Array();
    };
    try {
      salt ??= saltOf(await read(digest));
      const trees = await openTrees(taskKeyOf(key, salt), digest, read, node);
      return trees.map((tree) =>
        tree && link
          ? { ...tree, parts: tree.parts.map((part) => ({ ...part, link: () => link(part.name) })) }
          : tree,
      );
    } catch (error) {
      signal?.throwIfAborted();
      if (!isDekuperError(error) || ["VERSION_UNSUPPORTED", "BUCKET_REFUSED"].includes(error.code))
        throw error;
      return undefined;
    }
  };
  let isSilent = false;
  let reached: Reached | undefined;
  const ask = async (
    one: LeaseAt | undefined,
    isExpected = true,
  ): Promise<Record<"checkpoint" | "output", Source | undefined>> => {
    const isAsked = one !== undefined && links !== undefined && one.node !== options.unasked;
    const answer = isAsked ? await statusOf(links, one, signal) : undefined;
    isSilent ||= isExpected && answer === null;
    // A kept machine has only the work of its newest run.
    const status =
      run.spec !== undefined && one === lease && answer?.round !== run.round ? undefined : answer;
    const at = (digest?: Digest, takenAt = 0): Source | undefined =>
      one && digest && { digest, takenAt, node: one.node };
    const { checkpoint, output, result, attempts } = status ?? {};
    reached ??= attempts && reachedBy({ attempts, at: Math.floor(Date.now() / 1000) });
    return {
      checkpoint: at(checkpoint?.digest, checkpoint?.takenAt),
      output: at(result?.statement.delivery ?? output?.digest),
    };
  };
  const found = async (
    output: Source | undefined,
    checkpoint?: SavedTrees,
    takenAt = 0,
  ): Promise<SavedAtSite> => {
    const trees = await open(output);
    return { salt, checkpoint, takenAt, isSilent, reached, output: trees?.some(Boolean) ? trees : undefined };
  };
  if (options.earlier) {
    const { node, step, checkpoint, output } =
      (links && (await furthestAt({ ...options, links }, site))) ?? {};
    const at = (digest?: Digest): Source | undefined =>
      digest && { digest, takenAt: 0, ...(node && { node }) };
    reached = step === undefined ? undefined : { step, seconds: 0 };
    return found(at(output), await open(at(checkpoint)));
  }
  const own = await ask(lease);
  const atNode = await open(own.checkpoint);
  if (atNode !== undefined) return found(own.output, atNode, own.checkpoint?.takenAt);
  const uploaded = bucket && salt ? await checkpointsIn(bucket, taskKeyOf(key, salt), run, site) : [];
  const copies: Source[] = [...uploaded, await store?.newest()].filter((one) => one !== undefined);
  // Until a run has saved again, a provider before has its newest state: the one that it moved from, or a lost one that is back.
  let moved = await ask(undefined);
  for (const before of leasesAt(run, site).slice(0, -1).reverse()) {
    const { isMoved = false, progress, node } = before;
    const isNewer = copies.every(({ takenAt }) => takenAt <= (progress?.at ?? 0));
    const has = await ask(
      isNewer && (isMoved || links?.isSilent?.(node) === false) ? before : undefined,
      isMoved,
    );
    if (has.checkpoint !== undefined || moved.output === undefined) moved = has;
    if (has.checkpoint !== undefined || isMoved) break;
  }
  const hasCopy = (moved.output && (await options.output?.copy?.())) !== undefined;
  const output = own.output ?? (moved.checkpoint !== undefined || !hasCopy ? moved.output : undefined);
  for (const source of [moved.checkpoint, ...copies.sort((one, other) => other.takenAt - one.takenAt)]) {
    const trees = await open(source);
    if (trees !== undefined) return found(output, trees, source?.takenAt);
  }
  return found(output);
}

/** Returns null if the node does not answer, and undefined if it has forgotten the lease. */
function statusOf(
  links: Pick<Links, "ask">,
  lease: LeaseAt,
  signal?: AbortSignal,
): Promise<RunStatus | null | undefined> {
  return askStatus(links, lease, signal, STATUS_MS).catch((error: unknown) => {
    signal?.throwIfAborted();
    if (isDekuperError(error, "VERSION_UNSUPPORTED")) throw error; // it may have newer data than this machine
    return isDekuperError(error, "NOT_FOUND") ? undefined : null;
  });
}
