/**
 * What happens to a node's leases when it starts with another protocol number. Its daemon can then talk neither to their
 * agents nor to their clients, so only the release that began a run can let it save.
 *
 * The daemon therefore refuses to start while such a run is still paid for, and changes nothing. It ends the remaining leases
 * with their last snapshots. The chain decides this, so that neither a lost cluster nor an old backup blocks a node for ever.
 */

import { DekuperError, type LeaseRef, PROTOCOL } from "@dekuper/protocol";
import { systemClock } from "../base/clock.ts";
import { type ChainLease, readLeases } from "../chain/leases.ts";
import { ChainReader } from "../chain/reader.ts";
import { networkOf } from "../config/load.ts";
import { nodeAddressOf } from "../config/node-access.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { LeaseJournal } from "../storage/journal/leases.ts";
import { type HeldRun, readHoldings, readRunsOfOtherProtocols } from "../storage/state-folder/holdings.ts";

/** A message names this many runs. Its details have them all. */
const MAX_NAMED_RUNS = 10;

/**
 * Tells whether the state folder has runs of another protocol, none of which is paid for any more. It only reads, so it can
 * run beside a daemon.
 * @throws `WRONG_STATE` if one is still paid for, or if the chain does not say
 */
export async function requireDrained(config: OracleConfig): Promise<boolean> {
  const runs = readRunsOfOtherProtocols(config.stateDir);
  if (runs.length === 0) return false;
  const { leases, now } = await readFromChain(config, runs);
  const active = runs.filter((_, at) => paidUntil(leases[at]) > now);
  if (active.length === 0) return true;
  const { results } = readHoldings(config.stateDir);
  const until = Math.max(...leases.map(paidUntil));
  const otherwise = Number.isFinite(until)
    ? `Otherwise this release starts once their consumers have stopped them, or at ${new Date(until * 1000).toISOString().replace(".000", "")}.`
    : "The chain does not answer, so they may also have ended.";
  const kept = results.length > 0 ? ` These unfetched results will stay: ${nameRuns(results)}.` : "";
  throw new DekuperError(
    "WRONG_STATE",
    `This release has protocol ${PROTOCOL}, and cannot take over the runs of another: ${nameRuns(active)}.`,
    {
      details: { runs: active.map(({ taskId }) => taskId).join(" ") },
      hint: `Nothing was changed. With the previous release running, use \`dekuper node drain --by now --controllers\`, and upgrade when \`dekuper node status\` shows no runs. ${otherwise}${kept}`,
    },
  );
}

/**
 * Call it after `requireDrained`. The reconciler then settles these leases and deletes their pods, which needs no agent. An order
 * that arrives for one of their quotes ends at once.
 */
export function endLeasesOfOtherProtocols(
  journal: Pick<LeaseJournal, "live" | "forget" | "recordLeft" | "recordRelease">,
): void {
  for (const lease of journal.live()) {
    if (lease.protocol === PROTOCOL) continue;
    if (lease.quote === undefined && !lease.steps.has("hired")) journal.forget(lease);
    else if (lease.result === undefined) journal.recordLeft(lease, { reason: "lease-over" });
    else if (lease.keepsUntil !== undefined) journal.recordRelease(lease);
  }
}

async function readFromChain(
  config: OracleConfig,
  runs: readonly LeaseRef[],
): Promise<{ leases: readonly ChainLease[]; now: number }> {
  const { deployment, rpcUrls, lab } = networkOf(config);
  const reader = new ChainReader({ rpcUrls: config.rpcUrls ?? rpcUrls, lab, clock: systemClock });
  await reader.look();
  return { leases: await readLeases(reader, deployment, nodeAddressOf(config), runs), now: reader.now() };
}

/** Returns the Unix time at which a lease ends unless a daemon claims its payment. */
function paidUntil(lease: ChainLease | undefined): number {
  if (lease === undefined || lease.kind === "unknown") return Number.POSITIVE_INFINITY;
  return lease.kind === "hired" ? Math.min(lease.endsAt, lease.fundedUntil) : 0;
}

function nameRuns(runs: readonly HeldRun[]): string {
  const names = runs.slice(0, MAX_NAMED_RUNS).map(({ taskId }) => taskId.slice(0, 10));
  return names.join(", ") + (runs.length > names.length ? ` and ${runs.length - names.length} more` : "");
}
