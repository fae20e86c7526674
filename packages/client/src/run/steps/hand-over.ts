/** The steps by which a machine passes from one job to the next. See docs/internals/jobs.md. */

import { DekuperError } from "@dekuper/protocol";
import { startJob } from "../../lease/order/next-job.ts";
import { stopRun } from "../../lease/order/stop.ts";
import { leaseAt } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { type HeldMachine, heldMachinesOf } from "../machines/held-machines.ts";
import { releaseSharedGpu } from "../machines/shared-gpu.ts";
import { findNextJob, isHoldingMachine } from "../machines/succession.ts";
import { isRemote, requireStage, runOf, stopRequestOf } from "../record.ts";
import { orderOptionsFor, type StepContext } from "./context.ts";

/** Offers the machine of a run that has ended to the waiting runs, and releases it if none takes it. */
export async function handOver(context: StepContext): Promise<void> {
  const { account, access, record, signal } = context;
  const isTaken = (await heldMachinesOf(account).passOn(record.id, signal)) || (await hasNextJob(context));
  const lease = leaseAt(requireStage("launched", record).run, 0);
  const job = { ...lease, job: lease.job ?? 1 };
  if (!isTaken && record.run?.spec.perGpu) await releaseSharedGpu(context, job);
  else if (!isTaken) await stopRun({ ...access, run: { leases: [job] }, signal });
  await context.update((now) => {
    const { handOver, ...run } = requireStage("launched", now).run;
    return { ...now, run: isTaken && handOver ? { ...run, handOver: { ...handOver, isTaken } } : run };
  });
}

/** Reads from the records whether a job has taken the run's machine. Throws while that job does not know it yet. */
async function hasNextJob({ account, record }: StepContext): Promise<boolean> {
  const next = await findNextJob(account.host.store, record);
  if (next?.pending?.kind !== "rerun") return next !== undefined;
  throw new DekuperError("WRONG_STATE", `The run ${next.name} is taking over the machine.`, {
    retryable: true,
  });
}

/** Tells whether a run's lease now belongs to another job, and so must not be stopped. */
export async function hasPassedMachineOn({ account, record }: StepContext): Promise<boolean> {
  if (isRemote(record)) await account.refreshRemote(record);
  const { handOver } = runOf(isRemote(record) ? await account.load(record.id) : record) ?? {};
  if (!isHoldingMachine(record)) return handOver?.isTaken === true;
  return (await findNextJob(account.host.store, record)) !== undefined;
}

/** Starts a run on a held machine. If the node refuses, it throws a retryable error, and the run is as before. */
export async function launchOnHeldMachine(
  context: StepContext,
  task: PreparedTask,
  { holder, hold, recorded }: HeldMachine,
  guard: () => Promise<void>,
): Promise<void> {
  const { account, record } = context;
  await recorded;
  const options = orderOptionsFor(context, "rerun", task, guard);
  await startJob({
    ...options,
    id: record.id,
    previous: requireStage("launched", holder).run,
    hold,
    hasSameInputs: record.task?.inputs === holder.task?.inputs,
    // A stop of the holder is recorded before it looks for this job, and this job before it looks for a stop. So one sees the other.
    isStillHeld: async () => {
      const latest = await account.load(holder.id);
      return isHoldingMachine(latest) && stopRequestOf(latest) === undefined;
    },
  });
  await context.update((now) => ({ ...now, pending: undefined }));
}
