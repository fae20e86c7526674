/**
 * Stops a run and makes sure that its billing ends. Normally each node saves the output and then ends its own lease on the
 * chain. The client checks the chain instead of trusting the node, and sends the `stop` transaction itself if the node
 * stalls or keeps billing. It checks once more a block later, in case the chain has dropped the transaction.
 */

import {
  type EndReason,
  handOverSeconds,
  jobRefOf,
  MIN_SECONDS,
  mismatchedProtocolOf,
  type TaskSpec,
} from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import { untilNextBlock } from "../../chain/confirmation.ts";
import type { Market } from "../../chain/market.ts";
import type { NodeLeaseRef, RunRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";

/** How long a node may make no progress before the client sends the `stop` transaction. */
export const STALL_TIMEOUT_MS = 120_000;
const POLL_MS = 1_000;
const CHAIN_POLL_MS = 300;

type GraceSpec = Pick<TaskSpec, "longGrace">;

interface StopOptions {
  readonly market: Pick<Market, "lease" | "head" | "stopLeases"> & Partial<Pick<Market, "network">>;
  readonly links: Pick<PeerConnections, "ask">;
  /** Why the run is stopped, and by whom. Nodes repeat it in the run's status. */
  readonly why?: EndReason | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Asks all of a run's nodes to end it and deliver its output, and waits until they have and billing has stopped. Sends the
 * `stop` transaction if a node makes no progress for two minutes, or takes longer than ten minutes plus twice the spec's
 * `longGrace`. With `now`, it sends the transaction immediately and does not wait for the nodes to finish.
 */
export async function stopRun(
  options: StopOptions & {
    readonly run: Pick<RunRef, "leases"> & { readonly spec?: GraceSpec | undefined };
    readonly now?: boolean | undefined;
  },
): Promise<void> {
  const { spec = {} } = options.run;
  // For a job whose machine another has taken, the lease is completed although the chain still bills it.
  const leases = options.run.leases.filter((lease) => !("state" in lease && lease.state === "completed"));
  if (options.now !== true) {
    await Promise.all(leases.map((lease) => stopLease(options, lease, spec)));
    return confirmStop(options, leases);
  }
  // The transaction ends the billing, whether or not the nodes hear of it.
  const told = leases.map((lease) => sendLeaseRequest(options, lease, "stop").catch(() => undefined));
  await stopOnChain(options, leases);
  await Promise.all(told);
}

type ChainStopOptions = Pick<StopOptions, "market" | "signal">;

/** Ends the billing of leases without contacting their nodes. */
export async function stopOnChain(options: ChainStopOptions, leases: readonly NodeLeaseRef[]): Promise<void> {
  // Each replacement provider has its own task id on the chain.
  for (const [taskId, same] of Map.groupBy(leases, (lease) => lease.taskId))
    await options.market.stopLeases(
      taskId,
      same.map(({ index }) => index),
    );
  await confirmStop(options, leases);
}

/** Stops the leases again whose stop was in a block that the chain has dropped. */
export async function confirmStop(options: ChainStopOptions, leases: readonly NodeLeaseRef[]): Promise<void> {
  const { market, signal } = options;
  if (leases.length === 0 || !(await untilNextBlock(market, signal))) return;
  // A lease that is stopped in its first minute lasts until that minute ends.
  const isStopped = await Promise.all(leases.map((lease) => isBillingStopped(market, lease, MIN_SECONDS)));
  await stopOnChain(
    options,
    leases.filter((_, at) => !isStopped[at]),
  );
}

const sendLeaseRequest = (
  { links, why, signal }: StopOptions,
  lease: NodeLeaseRef,
  kind: "stop" | "status",
) => {
  const request = { ...jobRefOf(lease), ...(kind === "stop" && why && { why }) };
  return links.ask(lease.node, kind, request, timeoutSignal(REQUEST_TIMEOUT_MS, signal));
};

async function stopLease(options: StopOptions, lease: NodeLeaseRef, spec: GraceSpec): Promise<void> {
  const { market, signal } = options;
  const graceEnd = Date.now() + (spec.longGrace ?? 0) * 1_000;
  let kind: "stop" | "status" = "stop";
  let { job } = lease;
  let seen = { state: "", at: Date.now() };
  const look = async () => {
    try {
      const status = await sendLeaseRequest(options, { ...lease, job }, kind);
      const { phase, lastLogAt, workers, copiedBytes } = status;
      [kind, job] = ["status", job ?? status.job];
      if (phase === "over") return "over";
      const state = `${phase} ${lastLogAt} ${workers} ${copiedBytes}`;
      // A command in its grace period counts as making progress, because the pod's agent ends it if it stops saving.
      const isSaving = workers.includes("running") && Date.now() < graceEnd;
      if (state !== seen.state || isSaving) seen = { state, at: Date.now() };
    } catch (error) {
      // A node that does not answer counts as stalled, and is then stopped on the chain.
      signal?.throwIfAborted();
      if (await isBillingStopped(market, lease)) return "unpaid";
      // A node of another protocol number cannot be asked. It saves the output when it sees the stop on the chain.
      if (mismatchedProtocolOf(error) !== undefined) return "stalled";
    }
    return Date.now() >= seen.at + STALL_TIMEOUT_MS && "stalled";
  };
  const found = await poll(look, { everyMs: POLL_MS, forMs: handOverSeconds(spec) * 1_000, signal });
  if (found === "over") await ensureBillingStopped(market, lease, signal);
  else if (found !== "unpaid") await market.stopLeases(lease.taskId, [lease.index]);
}

/**
 * Waits until billing stops for a finished lease, because a node could report the end and keep claiming payment. If the
 * node's final transaction does not arrive within two minutes, this sends the `stop` transaction and returns true.
 */
export async function ensureBillingStopped(
  market: StopOptions["market"],
  lease: NodeLeaseRef,
  signal?: AbortSignal,
): Promise<boolean> {
  // If the RPC stays down, the transaction below throws that error.
  const isStopped = () => isBillingStopped(market, lease).catch(() => false);
  if (await poll(isStopped, { everyMs: CHAIN_POLL_MS, forMs: STALL_TIMEOUT_MS, signal })) return false;
  await market.stopLeases(lease.taskId, [lease.index]);
  return true;
}

/** Checks whether a lease's billing has stopped, or will stop within `inSeconds`. */
export async function isBillingStopped(
  market: Pick<Market, "lease" | "head">,
  { taskId, index }: NodeLeaseRef,
  inSeconds = 0,
): Promise<boolean> {
  const [lease, head] = await Promise.all([market.lease(taskId, index), market.head()]);
  return lease === undefined || lease.endsAt <= Number(head.timestamp) + inSeconds;
}
