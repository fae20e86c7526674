/** What a supervisor does for a run with `perGpu`. See docs/internals/jobs.md. */

import { jobRefOf } from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { isBillingStopped, STALL_TIMEOUT_MS, stopOnChain, stopRun } from "../../lease/order/stop.ts";
import { leaseHistoryAt, type NodeLeaseRef } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { askStatus, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { type RunRecord, stopRequestOf } from "../record.ts";
import type { StepContext } from "../steps/context.ts";

const POLL_MS = 1_000;

/** Returns the task for a run's next lease. Once it has run out of GPU memory beside others, it shares no more. */
export function withSharingOf({ vacancies }: RunRecord, task: PreparedTask): PreparedTask {
  const { perGpu: _, ...spec } = task.spec;
  return Object.values(vacancies).some(({ kind }) => kind === "crowded") ? { ...task, spec } : task;
}

/** Releases a held machine, but leaves the lease to its node, which may have guests on the GPU. */
export async function releaseSharedGpu({ access, signal }: StepContext, lease: NodeLeaseRef): Promise<void> {
  const until = timeoutSignal(REQUEST_TIMEOUT_MS, signal);
  await access.links.ask(lease.node, "stop", jobRefOf(lease), until).catch(() => undefined); // the hold also ends by itself
}

/** Waits until a run that has ended pays for no GPU any more. It does so while other jobs of the account finish on it. */
export async function awaitGuests(context: StepContext): Promise<void> {
  const { run } = context.record;
  if (run?.spec.perGpu === undefined) return;
  const leases = leaseHistoryAt(run, 0).slice(0, run.handOver?.isTaken ? -1 : undefined);
  await Promise.all(leases.map((lease) => awaitEnd(context, lease)));
}

/** Ends the billing itself if the run is stopped, or if the node keeps the lease for nobody. */
async function awaitEnd(context: StepContext, lease: NodeLeaseRef): Promise<void> {
  const { account, access, record, signal } = context;
  const { clock } = account.host;
  let isTold = false;
  for (let usedAt = clock.now(); !(await isBillingStopped(access.market, lease));) {
    const request = stopRequestOf(await account.load(record.id));
    if (request !== undefined)
      return stopRun({ ...access, run: { leases: [lease] }, why: request.why, signal });
    if (await hasGuests(context, lease)) {
      if (!isTold) context.emit({ kind: "activity", doing: "waiting for the other jobs on its GPU" });
      [usedAt, isTold] = [clock.now(), true];
    } else if (clock.now() >= usedAt + STALL_TIMEOUT_MS) return stopOnChain({ ...access, signal }, [lease]);
    await clock.sleep(POLL_MS, signal);
  }
}

/** The node names the guests, and the chain must confirm that one of them is a running lease of this account. */
async function hasGuests(
  { access: { links, market }, record, signal }: StepContext,
  host: NodeLeaseRef,
): Promise<boolean> {
  // A node that does not answer has no guests to show for its pay.
  const { guests = [] } = (await askStatus(links, host, signal).catch(() => undefined)) ?? {};
  for (const guest of guests.filter(({ taskId }) => taskId !== host.taskId)) {
    if (await isBillingStopped(market, { ...guest, node: host.node })) continue;
    if ((await market.task(guest.taskId))?.consumer === record.consumer) return true;
  }
  return false;
}
