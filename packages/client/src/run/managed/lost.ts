import { HAND_OVER_SECONDS, MAX_WITNESSES } from "@dekuper/protocol";
import type { Address } from "viem";
import { type Clock, unixSecondsOf } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import type { LeaseSummary, RunSummary } from "../../chain/runs.ts";
import { PeerProbes } from "../../lease/watch/peer-probes.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import { judgeNode, trustedNodesOf } from "../../model/trust.ts";
import type { Signer } from "../../transport/signer.ts";
import { askStatus, isResponseError } from "../../transport/status.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import type { RunRecord } from "../record.ts";

/** A controller that has not received its key after this time never will. */
const KEY_TIMEOUT_SECONDS = 240;
/** The time that other nodes need to agree that a node has died. */
const PEER_PROBE_TIMEOUT_MS = 35_000;
const STATUS_TIMEOUT_MS = 3_000;

/**
 * Tells whether an unresponsive controller with a running lease is gone for good. Its node counts as lost only if other
 * nodes cannot reach it either, because it is often the user's laptop that is offline. `neighbours` are the peers that the
 * node has named for this probe.
 */
export async function isControllerLost(
  { market, links, clock }: Pick<Signer, "market" | "links"> & { readonly clock: Clock },
  { leases, orderedAt }: RunSummary,
  neighbours: readonly Address[] = [],
  choice?: ProviderChoice,
): Promise<boolean> {
  const lease = leases[0] as LeaseSummary;
  const witnesses = new PeerProbes(connectionsFor(links, choice), lease.node);
  let asked: readonly Address[] = [];
  // Strangers get no vote, so trusted nodes stand in if the node has no other neighbours.
  const choosePeers = async (): Promise<Address[]> => {
    const policy = await trustOf({ market, links }).policy();
    const mayVote = (node: Address) => node !== lease.node && judgeNode(policy, node, choice).isAdmitted;
    if (neighbours.some(mayVote)) return neighbours.filter(mayVote);
    const active = (await market.nodes()).map(({ address }) => address);
    return [...new Set([...active, ...trustedNodesOf(policy, choice)])]
      .filter(mayVote)
      .slice(0, MAX_WITNESSES);
  };
  const look = async (): Promise<"lost" | "there" | undefined> => {
    try {
      const { phase } = await askStatus(links, lease, undefined, STATUS_TIMEOUT_MS);
      const isStuck = phase === "waiting" && unixSecondsOf(clock) > orderedAt + KEY_TIMEOUT_SECONDS;
      return phase === "over" || isStuck ? "lost" : "there";
    } catch (error) {
      if (isResponseError(error)) return error.code === "NOT_FOUND" ? "lost" : "there";
    }
    if (asked.length === 0) asked = await choosePeers();
    return (await witnesses.isGone(asked, [])) ? "lost" : undefined;
  };
  return (await poll(look, { everyMs: 1_000, forMs: PEER_PROBE_TIMEOUT_MS, clock })) === "lost";
}

/** Tells whether a controller should have ended long ago. Nobody polls it once it has reported all its `runs` as closed. */
export function hasOutlivedRuns(runs: readonly RunRecord[], now: number): boolean {
  const isLongClosed = ({ isClosed, controller }: RunRecord): boolean =>
    isClosed === true && Math.abs(now - (controller?.toldAt ?? 0) / 1_000) > 2 * HAND_OVER_SECONDS;
  return runs.length === runs[0]?.controller?.runs && runs.every(isLongClosed);
}
