/** Starts a run as the next job of a lease, with no search and no order. See docs/internals/jobs.md. */

import {
  DekuperError,
  HAND_OVER_SECONDS,
  isDekuperError,
  leaseSeconds,
  MAX_INLINE_SPEC_BYTES,
  type Refusal,
  type RunStatus,
  refusalWords,
  specDigest,
} from "@dekuper/protocol";
import { base64 } from "@scure/base";
import type { Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { leaseAt, type NodeLeaseRef, type OrderedLease, type Run } from "../../model/run.ts";
import { fitToProviders, type PreparedTask } from "../../task/task.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import { sendTask } from "../upload/inputs.ts";
import { sendProject } from "../upload/volumes.ts";
import { extendRun } from "./extend.ts";
import { buildStartRequest } from "./hand-over.ts";
import { recordedInputs } from "./order.ts";
import { keptWorkerSize, requestRerun } from "./rerun.ts";
import type { StartOptions } from "./start-options.ts";

export interface JobOptions extends Omit<StartOptions, "offers"> {
  /** The new run's id. */
  readonly id: Hex;
  /** The run that has just ended on the machine, and what its node said then. */
  readonly previous: Run;
  readonly hold: Pick<NonNullable<RunStatus["handOver"]>, "at" | "endsAt"> &
    Pick<RunStatus, "extendedSeconds">;
  /** True if both runs were submitted with the same copy of their files. */
  readonly hasSameInputs: boolean;
  /** Called once the new run is saved. If it returns false, the node hears nothing of it. */
  readonly isStillHeld: () => Promise<boolean>;
}

/**
 * A job may use half of the time that a lease has for saving its result, as the node's own rule allows, less a little for
 * clocks and uploads. Short jobs thus extend their lease only every few minutes.
 */
const SPARE_SECONDS = HAND_OVER_SECONDS / 2 - 45;

/** Saves the run, and then starts it. Throws a retryable `NO_NODE_FITS` if the machine cannot be had, after `onUnordered`. */
export async function startJob(options: JobOptions): Promise<Run> {
  const { key, store, previous, hold, onProgress } = options;
  const { choice } = options.task;
  const held = leaseAt(previous, 0);
  const { node, provider, taskId, index, workers, ratePerHour, orderBefore, fit, gpu } = held;
  const job = (held.job ?? 1) + 1;
  const task = await fitToProviders(key, options.task, 1, workers, keptWorkerSize(previous));
  const trust = await trustOf(options).verdict(node, choice);
  if (!trust.isAdmitted) throw machineLostError(provider, "it is no longer trusted");
  await options.confirmProvider?.({
    node,
    provider,
    workers,
    ratePerHour,
    gpu,
    trust,
    hasImage: true,
    paid: 0n,
  });
  const own = { ...options, task, links: connectionsFor(options.links, choice) };
  const [{ inputs, volumes, isSpecSent }, seconds] = await Promise.all([
    sendJob(own, held),
    extendForJob(own, held),
  ]).catch((cause: unknown) => {
    options.signal?.throwIfAborted();
    throw machineLostError(provider, cause instanceof Error ? cause.message.replace(/\.$/, "") : `${cause}`);
  });
  const { spec, order, sizing, secrets, sealedSpec } = task;
  const lease: OrderedLease = {
    ...{ taskId, index, job, node, provider, workers, ratePerHour, orderBefore, fit, gpu, volumes },
    duration: spec.duration,
    sealedSpec: sealedSpec.name,
    inputs: inputs?.root,
  };
  const run: Run = {
    ...{ consumer: previous.consumer, order, spec, sizing, inputs, secrets, choice },
    taskId: options.id,
    orders: [taskId],
    leases: [lease],
    rerun: { taskId, job, at: hold.at, extendedSeconds: (hold.extendedSeconds ?? 0) + seconds },
  };
  const request = {
    ...(await buildStartRequest(options, run, lease)),
    ...(!isSpecSent && { sealedSpec: base64.encode(await sealedSpec.seal()) }),
    round: job,
    specDigest: specDigest(spec),
    setsUp: true,
  };
  await store.save(run);
  const refused: Refusal | undefined = (await options.isStillHeld())
    ? await requestRerun(own, node, request)
    : { reason: "not-kept" };
  if (refused !== undefined) {
    await options.onUnordered?.();
    throw machineLostError(provider, refusalWords(refused));
  }
  onProgress?.({ step: "started", taskId: run.taskId, node });
  return run;
}

/**
 * Tells whether a node has started a job whose answer was lost. It first releases the machine unless it is taken, so that a
 * request that is still on its way cannot start the job later. A silent node may have started it, and is then replaced.
 */
export async function wasJobAccepted(
  links: StartOptions["links"],
  { node, taskId, index, job = 2 }: NodeLeaseRef,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    const before = { taskId, index, job: job - 1 };
    const { handOver } = await links.ask(node, "stop", before, timeoutSignal(REQUEST_TIMEOUT_MS, signal));
    return handOver?.isTaken === true;
  } catch (error) {
    signal.throwIfAborted();
    return !isDekuperError(error, "NOT_FOUND");
  }
}

/** Uploads what the node lacks. For a job with the cached inputs of the one before, that is nothing but a large spec. */
async function sendJob(
  options: JobOptions,
  { node, taskId, index, volumes }: OrderedLease,
): Promise<Pick<Run, "inputs"> & Pick<OrderedLease, "volumes"> & { readonly isSpecSent: boolean }> {
  const { links, task, previous, hasSameInputs, signal } = options;
  const hasInputs = task.inputs === undefined || (hasSameInputs && volumes?.isCached === true);
  if (hasInputs && isSelfContained(task))
    return { inputs: task.inputs && previous.inputs, volumes, isSpecSent: false };
  const lease = { taskId, index };
  const sent =
    volumes && (await sendProject({ ...options, node, lease, volumes, isRerun: true }, { signal }));
  if (sent === undefined) await sendTask(links, node, lease, task, { signal });
  return { inputs: await recordedInputs(task, { node, volumes }), volumes: sent, isSpecSent: true };
}

const isSelfContained = ({ sealedSpec, borrowed = [], project }: PreparedTask): boolean =>
  sealedSpec.size <= MAX_INLINE_SPEC_BYTES && borrowed.length === 0 && !project?.named.length;

/** Extends the lease as far as an order for the job would have reached, if it is too short. Returns the added seconds. */
async function extendForJob(options: JobOptions, lease: OrderedLease): Promise<number> {
  const { hold, task } = options;
  const seconds = hold.at + leaseSeconds(task.spec) - hold.endsAt;
  if (seconds <= SPARE_SECONDS) return 0;
  const run = {
    taskId: lease.taskId,
    leases: [{ ...lease, job: lease.job ?? 1 }],
    choice: task.choice,
    spec: task.spec,
  };
  await extendRun({ ...options, run, seconds, confirm: async () => true, isKept: true });
  return seconds;
}

const machineLostError = (provider: string, why: string): DekuperError =>
  new DekuperError("NO_NODE_FITS", `The machine at ${provider} takes no further job: ${why}.`, {
    retryable: true,
  });
