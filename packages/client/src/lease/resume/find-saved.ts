import {
  type Digest,
  hasSkippedCheckpoint,
  isBeforeDivergence,
  isDekuperError,
  type Reached,
  type TreePart,
  workersOfSite,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import type { CheckpointBucket } from "../../data/bucket-checkpoints.ts";
import { type Checkpoints, saltOf } from "../../data/checkpoint.ts";
import { encryptOutputCopy } from "../../data/output-copy.ts";
import type { RestoreData } from "../../data/restore.ts";
import { openTrees, type SavedTree, type SavedTrees } from "../../data/saved-tree.ts";
import type { ResultSink } from "../../data/sink.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import type { KnownRun, NodeLeaseRef } from "../../model/run.ts";
import { savedProgressOf } from "../../model/steps.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { findPreviousSave, type OlderSnapshot } from "./previous-save.ts";
import { type Snapshot, SnapshotList } from "./snapshot-list.ts";
import { pickBeforeRestart, previousCandidates, restartCandidates } from "./snapshot-picks.ts";

/** The checkpoints and files that a run has saved. */
export interface SavedWork extends RestoreData {
  readonly run: KnownRun;
  /** A task that resumes from this data must be prepared with this salt. */
  readonly salt: Hex;
  /** Files that are left out because they were changed or deleted in the local copy. */
  readonly edited: readonly string[];
  /** When the newest of the checkpoints was taken, Unix time. */
  readonly checkpointAt?: number | undefined;
  /** When the newest of the checkpoints and files was saved, Unix time. */
  readonly savedAt?: number | undefined;
  /** @internal With `previous`, the paths of the newest save, if no older snapshot was at hand. */
  readonly leftOut?: readonly string[] | undefined;
  /**
   * @internal Set if the run succeeded without copying its final checkpoint. The work is then an earlier `snapshot`, or only
   * the `checkpoint` of one, or only the `result`.
   */
  readonly afterSkip?: "snapshot" | "checkpoint" | "result" | undefined;
  /** Nodes that did not answer, and may have newer work. */
  readonly silent?: readonly NodeLeaseRef["node"][] | undefined;
}

export interface SavedWorkOptions {
  /** The connections to the nodes. If omitted, no node is queried and only copies are searched. */
  readonly links?:
    | (Pick<PeerConnections, "ask" | "get"> & Partial<Pick<PeerConnections, "isSilent">>)
    | undefined;
  readonly key: SpendingKey;
  readonly run: KnownRun;
  /** The checkpoints that `watchRun` copied. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The bucket folder in the spec's `checkpoints`. */
  readonly bucket?: CheckpointBucket | undefined;
  /** A node to skip, because it is known to be lost. */
  readonly unasked?: NodeLeaseRef["node"] | undefined;
  /** The sink into which `watchRun` or `fetchRun` copied the output. */
  readonly output?: Pick<ResultSink, "copy"> | undefined;
  /** @internal Whether `output` holds the result of a success. Without it, that is assumed wherever it would do harm. */
  readonly hasSucceeded?: boolean | undefined;
  /** Uses the snapshot from before a restart instead of the newest, as `fetchEarlier` does. */
  readonly earlier?: boolean | undefined;
  /** Goes back to the save before the newest, for a script that cannot load that one. */
  readonly previous?: boolean | undefined;
  /** The site to search. Default: all sites. */
  readonly site?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Finds a run's saved checkpoints and files: on its nodes while they retain them, and otherwise in its bucket and the
 * local copies. Only file indexes are downloaded. Returns undefined if there is nothing to resume from.
 */
export function findSavedWork(options: SavedWorkOptions): Promise<SavedWork | undefined> {
  return collectSavedWork(options, false);
}

/** With `prefersNewer`, this uses the output as the commands left it, even if a restart would use an older snapshot. */
export async function collectSavedWork(
  options: SavedWorkOptions,
  prefersNewer: boolean,
): Promise<SavedWork | undefined> {
  const { key, run, signal } = options;
  const isWanted = (site: number) => site === (options.site ?? site);
  const sites = await Promise.all(
    run.leases.map((_, site) => (isWanted(site) ? findSavedAtSite(options, site, prefersNewer) : undefined)),
  );
  const salt = run.spec?.salt ?? sites.find((site) => site?.salt !== undefined)?.salt;
  if (salt === undefined) return undefined;
  const taskKey = taskKeyOf(key, salt);
  const each = run.spec ? workersOfSite(run.spec) : Math.max(...sites.map((at) => at?.output?.length ?? 0));
  const mayHaveSkipped =
    run.spec?.skipsFinalCheckpoint === true && (options.hasSucceeded ?? true) && !prefersNewer;
  const hasOwnOutput = (site: number) => sites[site]?.output !== undefined;
  // The result folder is from the end of such a run, so it must not join a checkpoint.
  const isApart = mayHaveSkipped && sites.some((at) => at?.checkpoint?.some(Boolean));
  const lacks = (site: number) => !options.earlier && isWanted(site) && !hasOwnOutput(site) && !isApart;
  const isLocal = mayHaveSkipped && sites.some((at, site) => at && !hasOwnOutput(site));
  const afterSkip = isLocal
    ? isApart
      ? "checkpoint"
      : "result"
    : sites.some((at) => at?.isBeforeSkip)
      ? "snapshot"
      : undefined;
  const found = sites.some((_, site) => lacks(site)) ? await options.output?.copy?.() : undefined;
  const copy = found?.salt === salt ? found : undefined;
  const ranks = {
    workers: run.spec?.workers ?? each * sites.length,
    isWanted: (rank: number) => lacks(sites.length === 1 ? 0 : Math.floor(rank / each)),
  };
  const outputs: (SavedTree | undefined)[] = copy
    ? [...(await encryptOutputCopy(taskKey, copy, ranks, signal))]
    : [];
  for (const [site, at] of sites.entries())
    for (const [place, tree] of at?.output?.entries() ?? []) outputs[site * each + place] = tree;
  const leftOut: string[] = [];
  if (options.previous) {
    let isFound = false;
    const count = each || outputs.length;
    for (const [site, at] of sites.entries()) {
      const newest = {
        checkpoint: at?.checkpoint ?? [],
        output: outputs.slice(site * count, (site + 1) * count),
      };
      const before = at && (await findPreviousSave(taskKey, newest, at.older()));
      if (at === undefined || before === undefined) continue;
      isFound = true;
      sites[site] = { ...at, ...before, reached: undefined, fallback: undefined };
      for (let place = 0; place < count; place++) outputs[site * count + place] = before.output[place];
      leftOut.push(...(before.leftOut ?? []));
    }
    if (!isFound) return undefined;
  }
  const checkpoints = sites.map((at) => at?.checkpoint ?? []);
  if (![...outputs, ...checkpoints.flat()].some(Boolean)) return undefined;
  const checkpointAt = Math.max(...sites.map((at) => at?.takenAt ?? 0));
  const files = outputs.flatMap((tree) => [
    ...(tree?.index.files ?? []),
    ...(tree?.index.shadowed?.files ?? []),
  ]);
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
    ...(leftOut.length > 0 && { leftOut: [...new Set(leftOut)] }),
    ...(afterSkip && !options.earlier && { afterSkip }),
    edited: copy?.edited ?? [],
    ...(sites.some((at) => at?.fallback) && {
      fallback: {
        checkpoints: sites.map((at) => (at?.fallback ?? at)?.checkpoint ?? []),
        outputs: Array.from({ length: ranks.workers }, (_, rank) => {
          const { fallback } = sites[Math.floor(rank / each)] ?? {};
          return fallback ? fallback.output?.[rank % each] : outputs[rank];
        }),
      },
    }),
  };
}

interface SnapshotTrees {
  readonly checkpoint?: SavedTrees | undefined;
  /** If undefined, the copy in the local result folder is used instead. */
  readonly output?: SavedTrees | undefined;
}

interface SiteSavedWork extends SnapshotTrees {
  readonly salt: Hex | undefined;
  readonly takenAt: number;
  readonly isSilent: boolean;
  /** True if the run went on to succeed, and skipped its final checkpoint. */
  readonly isBeforeSkip: boolean;
  readonly reached: Reached | undefined;
  readonly fallback?: SnapshotTrees | undefined;
  /** Opens the other snapshots that are no newer than this one. */
  older(): AsyncIterable<OlderSnapshot>;
}

async function findSavedAtSite(
  options: SavedWorkOptions,
  site: number,
  prefersNewer: boolean,
): Promise<SiteSavedWork> {
  const { key, run, earlier, signal } = options;
  const list = new SnapshotList(earlier ? { ...options, bucket: undefined } : options, site);
  let salt = run.spec?.salt;
  /** Returns undefined if the bundle is deleted, or its node is gone. */
  const openBundle = async (
    { read, node, link }: Snapshot,
    digest?: Digest,
  ): Promise<SavedTrees | undefined> => {
    if (digest === undefined) return [];
    try {
      salt ??= saltOf(await read(digest));
      const trees = await openTrees(taskKeyOf(key, salt), digest, read, node);
      // Another key may order the run that gets these chunks: see `RemoteChunk`.
      const located = (part: TreePart) => ({
        ...part,
        owner: options.links,
        ...(link && { link: () => link(part.name) }),
      });
      return trees.map((tree) => tree && { ...tree, parts: tree.parts.map(located) });
    } catch (error) {
      signal?.throwIfAborted();
      if (!isDekuperError(error) || ["VERSION_UNSUPPORTED", "BUCKET_REFUSED"].includes(error.code))
        throw error;
      return undefined;
    }
  };
  const open = async (snapshot: Snapshot): Promise<SnapshotTrees> => ({
    checkpoint: await openBundle(snapshot, snapshot.checkpoint),
    output: await openBundle(snapshot, snapshot.output),
  });
  async function* olderThan(newestAt: number): AsyncGenerator<OlderSnapshot> {
    for await (const snapshot of previousCandidates(list)) {
      const { takenAt, isWhole } = snapshot;
      if (newestAt > 0 && takenAt > newestAt) continue;
      const { checkpoint, output } = await open(snapshot);
      if (checkpoint && output) yield { takenAt, checkpoint, output: isWhole ? output : undefined };
    }
  }
  const found = (opened: SnapshotTrees, takenAt = 0): SiteSavedWork => {
    const { attempts } = list.status ?? {};
    // Without an answer, the snapshot comes from a bucket, which may or may not have got a later one.
    const isBeforeSkip = list.status
      ? hasSkippedCheckpoint(list.status)
      : run.spec?.skipsFinalCheckpoint === true && options.hasSucceeded === true;
    const step = list.status?.snapshot?.step;
    const progress = attempts && savedProgressOf({ attempts, at: Math.floor(Date.now() / 1000) });
    const reached =
      progress && (isBeforeSkip || isBeforeDivergence(list.status)) ? { ...progress, step } : progress;
    return {
      ...opened,
      salt,
      takenAt,
      reached,
      isSilent: list.silence !== undefined,
      isBeforeSkip,
      older: () => olderThan(takenAt),
    };
  };
  if (earlier) {
    const snapshot = options.links && (await pickBeforeRestart(list));
    const reached = snapshot?.step === undefined ? undefined : { step: snapshot.step, seconds: 0 };
    return { ...found(snapshot ? await open(snapshot) : {}), reached, isSilent: false };
  }
  let output: SavedTrees | undefined;
  for await (const snapshot of restartCandidates(list)) {
    if (await isOlderThanLocalCopy(snapshot, options)) continue;
    const { newer } = (prefersNewer && snapshot.place === "provider" && list.status) || {};
    const opened = await open(newer?.isAtEnd ? { ...snapshot, output: newer.output?.digest } : snapshot);
    if (snapshot.isWhole) {
      if (!opened.checkpoint || !opened.output) continue;
      const fallback = snapshot.fallback && (await open(snapshot.fallback));
      return {
        ...found(opened, snapshot.takenAt),
        fallback: fallback?.checkpoint && fallback.output && fallback,
      };
    }
    if (opened.output?.some(Boolean)) output ??= opened.output;
    if (snapshot.checkpoint && opened.checkpoint) return found({ ...opened, output }, snapshot.takenAt);
  }
  return found({ output });
}

/** Checks whether the local result folder is more recent than a snapshot that contains only output. */
async function isOlderThanLocalCopy(snapshot: Snapshot, { output }: SavedWorkOptions): Promise<boolean> {
  if (snapshot.place === "provider" || snapshot.checkpoint !== undefined) return false;
  const copy = await output?.copy?.();
  return (
    copy !== undefined &&
    (!snapshot.isWhole || copy.files.some(({ mtime }) => mtime / 1000 > snapshot.takenAt + 1))
  );
}
