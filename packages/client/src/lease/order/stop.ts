import { type EndReason, handOverSeconds, type TaskSpec } from "@dekuper/protocol";
import { within } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import type { Market } from "../../chain/market.ts";
import type { LeaseAt, RunRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";

/** Time without progress after which the client sends the transaction `stop`, in milliseconds. */
const STANDSTILL_MS = 120_000;
const POLL_MS = 1_000;
const CHAIN_POLL_MS = 300;

type Patience = Pick<TaskSpec, "longGrace">;

interface StopOptions {
  readonly market: Pick<Market, "lease" | "head" | "stopLeases">;
  readonly links: Pick<PeerConnections, "ask">;
  /** Why the run is stopped, and by whom. Nodes repeat it in the run's status. */
  readonly why?: EndReason | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Asks all nodes of a run to end it and hand over its output, and waits until they have done so and are no longer
 * paid. Sends the transaction `stop` if a node makes no progress for two minutes, or if the end takes longer than
 * ten minutes and twice a long `grace`.
 * With `now`, it sends the transaction at once and does not wait for the nodes.
 */
export async function stopRun(
  options: StopOptions & {
    readonly run: Pick<RunRef, "leases"> & { readonly spec?: Patience | undefined };
    readonly now?: boolean | undefined;
  },
): Promise<void> {
  const { leases, spec = {} } = options.run;
  if (options.now !== true) {
    await Promise.all(leases.map((lease) => stopLease(options, lease, spec)));
    return;
  }
  const told = leases.map((lease) => askLease(options, lease, "stop").catch(() => undefined));
  // Providers that were replaced belong to tasks of their own.
  for (const [taskId, same] of Map.groupBy(leases, (lease) => lease.taskId))
    await options.market.stopLeases(
      taskId,
      same.map(({ index }) => index),
    );
  await Promise.all(told);
}

const askLease = (
  { links, why, signal }: StopOptions,
  { node, taskId, index }: LeaseAt,
  kind: "stop" | "status",
) => {
  const request = { taskId, index, ...(kind === "stop" && why && { why }) };
  return links.ask(node, kind, request, within(REQUEST_TIMEOUT_MS, signal));
};

async function stopLease(options: StopOptions, lease: LeaseAt, spec: Patience): Promise<void> {
  const { market, signal } = options;
  const graceEnd = Date.now() + (spec.longGrace ?? 0) * 1_000;
  let kind: "stop" | "status" = "stop";
  let seen = { state: "", at: Date.now() };
  const look = async () => {
    try {
      const { phase, lastLogAt, workers, copiedBytes } = await askLease(options, lease, kind);
      kind = "status";
      if (phase === "over") return "over";
      const state = `${phase} ${lastLogAt} ${workers} ${copiedBytes}`;
      // The pod's agent ends a command that stops saving.
      const isSaving = workers.includes("running") && Date.now() < graceEnd;
      if (state !== seen.state || isSaving) seen = { state, at: Date.now() };
    } catch {
      signal?.throwIfAborted();
      if (await isClockStopped(market, lease)) return "unpaid";
    }
    return Date.now() >= seen.at + STANDSTILL_MS && "stalled";
  };
  const found = await poll(look, { everyMs: POLL_MS, forMs: handOverSeconds(spec) * 1_000, signal });
  if (found === "over") await endClock(market, lease, signal);
  else if (found !== "unpaid") await market.stopLeases(lease.taskId, [lease.index]);
}

/**
 * Waits until the node of a finished lease is no longer paid, because a node could report the end and still
 * claim pay. If the node's last transaction does not come within two minutes, it sends the transaction `stop`
 * and returns true.
 */
export async function endClock(
  market: StopOptions["market"],
  lease: LeaseAt,
  signal?: AbortSignal,
): Promise<boolean> {
  const isStopped = () => isClockStopped(market, lease).catch(() => false);
  if (await poll(isStopped, { everyMs: CHAIN_POLL_MS, forMs: STANDSTILL_MS, signal })) return false;
  await market.stopLeases(lease.taskId, [lease.index]);
  return true;
}

/** Tells whether a lease's node is no longer paid, now or `inSeconds`. */
export async function isClockStopped(
  market: Pick<Market, "lease" | "head">,
  { taskId, index }: LeaseAt,
  inSeconds = 0,
): Promise<boolean> {
  const [lease, head] = await Promise.all([market.lease(taskId, index), market.head()]);
  return lease === undefined || lease.endsAt <= Number(head.timestamp) + inSeconds;
}
