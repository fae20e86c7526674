/**
 * Decides the next step for a run's sites: replace a provider, move a site, stop the remaining sites, wait, or finish.
 * Like a Kubernetes reconciler, it looks only at the current state. It has no side effects: the caller carries out the
 * step and then asks again.
 */

import type { DekuperError, RunStatus } from "@dekuper/protocol";
import { isStoppedForMove } from "../../model/end-messages.ts";
import { END_RULES, type EndKind } from "../../model/ends.ts";
import type { KnownRun, OrderedLease } from "../../model/run.ts";

/** How a lease ended. */
export interface LeaseEnd {
  readonly kind: EndKind;
  /** True if another provider can resume the lease's work. */
  readonly needsProvider: boolean;
  /** Set if the node's last answer could not be used. */
  readonly problem?: DekuperError | undefined;
}

/** What a watch knows about a site's current lease. */
export interface ObservedSite {
  readonly status: RunStatus | undefined;
  /** False until the first status request has completed, successfully or not. */
  readonly wasAsked: boolean;
  /** True if the lease has been observed while it was still active. */
  readonly wasLive: boolean;
  readonly isStopping: boolean;
  /** True if the node has another protocol number. */
  readonly isOtherProtocol?: boolean | undefined;
  readonly end: LeaseEnd | undefined;
}

/** A change of provider. `drain` moves a lease that is still running, and `move` moves one that has ended. */
export interface SiteChange {
  readonly kind: "replace" | "move" | "drain";
  readonly site: number;
}

export type SitesStep =
  | SiteChange
  /** Stop the remaining sites, because too few are left for the run to succeed. */
  | { readonly kind: "stop-sites"; readonly sites: readonly number[] }
  | { readonly kind: "over" }
  | { readonly kind: "wait" };

/** Tells whether a site's work is over, so that it needs no checkpoint. */
export const isFinalResult = (result: RunStatus["result"]): boolean =>
  result !== undefined && result.statement.outcome !== "CutOff";

/**
 * Decides what the sites of a run need next. `may` says whether a change can be tried `now`, `later` or `never`.
 * `now` is Unix time.
 */
export function planSites(
  { leases, spec }: KnownRun,
  sites: readonly ObservedSite[],
  may: (change: SiteChange) => "now" | "later" | "never",
  now: number,
): SitesStep {
  const wanted = sites.map(({ end, status }, site): SiteChange | undefined => {
    if (end === undefined) {
      const { duration } = leases[site] as { readonly duration?: number };
      return duration !== undefined && isMoveDue({ duration }, status, now)
        ? { kind: "drain", site }
        : undefined;
    }
    return end.needsProvider
      ? { kind: END_RULES[end.kind].next === "move" ? "move" : "replace", site }
      : undefined;
  });
  const isPossible = (change: SiteChange | undefined) => change !== undefined && may(change) !== "never";
  const isEnding = sites.some(({ end, status }, site) =>
    end === undefined
      ? isFinalResult(status?.result) && !isStoppedForMove(status)
      : !isPossible(wanted[site]),
  );
  // Finish a half-completed move even if the run is ending, because the old provider gave up a lease that could have
  // continued.
  const changes = wanted.map((change, site) =>
    isPossible(change) && (!isEnding || sites[site]?.end?.kind === "moved") ? change : undefined,
  );
  const isDone = sites.map(({ end }, site) => end !== undefined && changes[site] === undefined);
  if (isDone.every(Boolean)) return { kind: "over" };
  // A site whose end cannot be read may have succeeded.
  const fine = sites.filter(
    ({ end }, site) => !isDone[site] || end?.kind === "succeeded" || (end?.problem && !end.needsProvider),
  );
  if (fine.length < Math.min(leases.length, spec?.minProviders ?? leases.length)) {
    const running = sites.flatMap(({ end, isStopping }, site) => (end || isStopping ? [] : site));
    if (running.length > 0) return { kind: "stop-sites", sites: running };
  }
  // Another site may have ended the run, without this client knowing yet.
  if (!sites.every(({ wasAsked }) => wasAsked)) return { kind: "wait" };
  // A new provider could not link with a site of another protocol number.
  if (sites.some(({ end, isOtherProtocol }) => end === undefined && isOtherProtocol)) return { kind: "wait" };
  return changes.find((change) => change !== undefined && may(change) === "now") ?? { kind: "wait" };
}

/** A run without a checkpoint moves only this long before a drain. It may finish first, and moving restarts it from scratch. */
const DRAIN_LEAD_SECONDS = 1_800;

/** Tells whether to move a lease now, because its provider will end it before its time limit. `now` is Unix time. */
export function isMoveDue(
  { duration }: Pick<OrderedLease, "duration">,
  status: RunStatus | undefined,
  now: number,
): boolean {
  const { drainAt, phase, pause, ended, checkpoint, startedAt = now, extendedSeconds = 0 } = status ?? {};
  if (drainAt === undefined || phase !== "running" || (pause ?? ended) !== undefined) return false;
  return (
    startedAt + duration + extendedSeconds > drainAt &&
    (checkpoint !== undefined || now >= drainAt - DRAIN_LEAD_SECONDS)
  );
}
