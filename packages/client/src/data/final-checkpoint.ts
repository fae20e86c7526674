/**
 * Decides which final checkpoints belong to a result, and tells providers that a result has arrived. A provider deletes
 * a lease's result and its checkpoint together, so it is told only once both are safe.
 */

import {
  type BundleInfo,
  hasSkippedCheckpoint,
  jobRefOf,
  KEPT_SECONDS,
  type RunStatus,
  type TaskSpec,
} from "@dekuper/protocol";
import { timeoutSignal } from "../base/clock.ts";
import type { RunRef } from "../model/run.ts";
import type { PeerConnections } from "../transport/connections.ts";
import type { SaveInfo } from "./checkpoint.ts";
import type { DownloadSummary } from "./download.ts";
import type { ResultSink } from "./sink.ts";

/** The last status of each site of a run. Undefined for a provider that has not answered. */
export type SiteStatuses = readonly (RunStatus | undefined)[];

/** The final checkpoint in a result folder. The paths of its files are relative to `path`. */
export interface DeliveredCheckpoint extends Pick<DownloadSummary, "files" | "skipped"> {
  readonly path: string;
}

/** The place for a final checkpoint beside its result. */
export interface CheckpointDestination {
  readonly path: string;
  /** Calls `download`, which must commit the sink. `spared` says where the user's files that were in the way have gone. */
  write(
    saves: readonly (SaveInfo | null)[],
    download: (sink: ResultSink) => Promise<DownloadSummary>,
  ): Promise<DownloadSummary & { readonly spared: readonly string[] }>;
}

/** How long to wait for a node to accept the acknowledgement of a download. */
const ACKNOWLEDGE_TIMEOUT_MS = 5_000;

/** Returns the checkpoint that a site has left beside its result, unless the task skips it. */
export function finalCheckpointOf(
  status: RunStatus | undefined,
  spec?: Pick<TaskSpec, "skipsFinalCheckpoint">,
): BundleInfo | undefined {
  if (status?.result === undefined || hasSkippedCheckpoint(status)) return undefined;
  const isSkipped = spec?.skipsFinalCheckpoint && status.result.statement.outcome === "Success";
  return isSkipped ? undefined : status.checkpoint;
}

/** Returns the Unix time at which the first of these providers deletes its result, or infinity if none has one. */
export const deletionTimeOf = (sites: SiteStatuses): number =>
  Math.min(
    ...sites.flatMap((site) =>
      site?.result ? (site.deletesAt ?? site.result.statement.endedAt + KEPT_SECONDS) : [],
    ),
  );

/**
 * Tells the providers that their results were downloaded, after which they keep them for only one more day. Never throws:
 * at worst, a provider keeps its result for longer.
 */
export async function acknowledgeResult(
  links: Pick<PeerConnections, "ask">,
  { leases }: Pick<RunRef, "leases">,
  sites: SiteStatuses,
  signal?: AbortSignal,
): Promise<void> {
  const requests = leases.map(async (lease, site) => {
    const checkpoint = sites[site]?.result?.statement.delivery;
    if (checkpoint === undefined) return;
    await links.ask(
      lease.node,
      "kept",
      { ...jobRefOf(lease), checkpoint },
      timeoutSignal(ACKNOWLEDGE_TIMEOUT_MS, signal),
    );
  });
  await Promise.allSettled(requests);
}
