import {
  costOf,
  DekuperError,
  formatAmount,
  handOverSeconds,
  msg,
  type Refusal,
  type RequestOf,
  refusalWords,
  rerunProblem,
  setting,
  specDigest,
} from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import { maxOrderCostOf } from "../../chain/runs.ts";
import { budgetAfter } from "../../model/budget.ts";
import { isSameProviderChoice } from "../../model/provider-choice.ts";
import type { OrderedLease, Run } from "../../model/run.ts";
import {
  initialDataMiBOf,
  isStorageAutoSized,
  type OfferedSize,
  specAsWritten,
  withSize,
} from "../../model/sizing.ts";
import { fitToProviders, type PreparedTask } from "../../task/task.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import { sendTask } from "../upload/inputs.ts";
import { sendProject } from "../upload/volumes.ts";
import { extendRun } from "./extend.ts";
import { buildStartRequest } from "./hand-over.ts";
import { recordedInputs } from "./order.ts";
import { mustRepeatSetup } from "./repeat-setup.ts";
import type { StartOptions } from "./start-options.ts";

export interface RerunOptions
  extends Pick<
    StartOptions,
    "market" | "links" | "key" | "store" | "task" | "onProgress" | "otherKeys" | "noteFor" | "fund" | "signal"
  > {
  /** The run whose machine is kept. Fetch its result first: the node keeps only the newest. */
  readonly run: Run;
}

/** How long to wait for a node to see an extension on the chain, or to become reachable again. */
const RERUN_TIMEOUT_MS = 30_000;
const POLL_MS = 200;

/** Returns the task file field that prevents a task from reusing a run's kept machine, or undefined if nothing does. */
export function whyNotKept(run: Run, task: PreparedTask): string | undefined {
  const [lease] = run.leases;
  const { choice, rateCap, project, sizing } = task;
  const spec = specAsWritten(task);
  if (lease === undefined || run.spec.keep === undefined) return "keep";
  // A task that accepts a range of worker counts uses the workers that already exist.
  const fits =
    spec.minWorkers !== undefined &&
    spec.minWorkers === run.spec.minWorkers &&
    spec.workers >= run.spec.workers;
  const secretsOf = ({ spec, secrets = [] }: Pick<Run, "spec" | "secrets">) =>
    JSON.stringify([secrets.toSorted().map((name) => [name, spec.env[name]]), spec.login?.username]);
  const isSameProject =
    lease.volumes === undefined ||
    (lease.volumes.project === project?.name && (project.isCached || !lease.volumes.isCached));
  return (
    rerunProblem(specAsWritten(run), fits ? { ...spec, workers: run.spec.workers } : spec) ??
    (isStorageAutoSized(task) && sizing && initialDataMiBOf(spec, sizing) > keptWorkerSize(run).storageMiB
      ? "resources"
      : undefined) ??
    (secretsOf(run) === secretsOf(task) ? undefined : "secrets") ??
    (isSameProject ? undefined : "project") ??
    (isSameProviderChoice(choice, run.choice) ? undefined : "choice of providers") ??
    (rateCap === undefined || lease.ratePerHour <= rateCap ? undefined : "rate")
  );
}

/** Returns the size of a run's kept workers. It can differ from the first order if the run has moved. */
export const keptWorkerSize = (run: Run): OfferedSize => withSize(run, run.leases[0]?.fit?.size).resources;

/**
 * Starts a task in the pods that an earlier run has kept, without a new order: see `whyNotKept`. If the lease is too
 * short, it is extended within the task's `budget`, which covers all runs on the lease. The returned run replaces the
 * earlier one under the same id.
 *
 * Throws `WRONG_STATE` if the machine cannot be used, and `NOT_ALLOWED` if the budget is too small. In both cases, the
 * earlier run is unchanged.
 */
export async function rerun(options: RerunOptions): Promise<Run> {
  const { key, store, run, onProgress, signal } = options;
  // The new task decides: a machine that a stranger keeps is not inherited by a run that admits none.
  const { choice } = options.task;
  const links = connectionsFor(options.links, choice);
  const [kept] = run.leases;
  const problem = whyNotKept(run, options.task);
  if (problem !== undefined || kept === undefined)
    throw cannotReuseError({ reason: "other-pods", has: problem });
  await trustOf(options).require(kept.node, choice);
  const task = await fitToProviders(key, options.task, 1, run.spec.workers, keptWorkerSize(run));
  const { node, provider, taskId, index } = kept;
  const lease = { taskId, index };
  const sending = {
    signal,
    onProgress: (sent: number, total: number) =>
      onProgress?.({ step: "sending", node, provider, sent, total }),
  };
  const to = { ...options, links, node, lease, task, isRerun: true };
  const volumes = kept.volumes && (await sendProject({ ...to, volumes: kept.volumes }, sending));
  if (volumes === undefined) await sendTask(links, node, lease, task, sending);
  const [inputs, start] = await Promise.all([
    recordedInputs(task, kept),
    extendLeaseIfNeeded({ ...options, task, run: { ...run, choice } }, kept),
  ]);
  const { spec, sizing, sealedSpec, secrets, budget } = task;
  const { checkpoint: _checkpoint, output: _output, restoredBytes: _restored, ...same } = kept;
  const hired = {
    ...same,
    ...(volumes && { volumes }),
    duration: spec.duration,
    sealedSpec: sealedSpec.name,
    inputs: inputs?.root,
  };
  const round = (run.round ?? 1) + 1;
  const next: Run = {
    ...run,
    leases: [hired],
    spec,
    sizing,
    inputs,
    secrets,
    choice,
    budget,
    round,
    rerun: start,
  };
  const request = {
    ...(await buildStartRequest(options, next, hired)),
    round,
    specDigest: specDigest(spec),
    setsUp: mustRepeatSetup(run, next),
  };
  await store.save(next);
  const refused = await requestRerun({ links, signal }, node, request).catch(async (error: unknown) => {
    if (!isConnectionFailure(error) && signal?.aborted !== true) await store.save(run);
    throw error;
  });
  if (refused !== undefined) {
    await store.save(run);
    throw cannotReuseError(refused);
  }
  onProgress?.({ step: "started", taskId, node });
  return next;
}

/** Asks a node to start another run in a lease's pods, and returns its refusal, if any. After an error, it may have done so. */
export async function requestRerun(
  { links, signal }: Pick<StartOptions, "links" | "signal">,
  node: OrderedLease["node"],
  request: RequestOf<"rerun">,
): Promise<Refusal | undefined> {
  const end = Date.now() + RERUN_TIMEOUT_MS;
  const ask = async (): Promise<{ readonly refused?: Refusal } | undefined> => {
    const answer = await links
      .ask(node, "rerun", request, timeoutSignal(REQUEST_TIMEOUT_MS, signal))
      .catch((error: unknown): undefined => {
        if (!isConnectionFailure(error) || Date.now() >= end) throw error;
      });
    if (answer === undefined || !("refused" in answer)) return answer && {};
    return answer.refused.reason === "too-short" && Date.now() < end ? undefined : answer;
  };
  return (await poll(ask, { everyMs: POLL_MS, signal }))?.refused;
}

/** The lease time and money needed for one more run on a kept machine. */
export interface RerunCost {
  /** The required extension, or 0. An extension also covers the `keep` time, so that the next runs do not need another. */
  readonly seconds: number;
  /** The maximum cost of the extended lease across all of its runs, in token base units. */
  readonly atMost: bigint;
  /** The chain's current time. `extendedSeconds` is the total of the lease's earlier extensions. */
  readonly at: number;
  readonly extendedSeconds: number;
}

/**
 * Computes the cost of a rerun that starts after `inSeconds`. Throws `WRONG_STATE` if the lease has ended or cannot be
 * extended, and `NOT_ALLOWED` if the budget is too small.
 */
export async function rerunCostOf(
  market: StartOptions["market"],
  { taskId, index, ratePerHour }: OrderedLease,
  { spec, budget }: PreparedTask,
  inSeconds = 0,
): Promise<RerunCost> {
  const [lease, head, order] = await Promise.all([
    market.lease(taskId, index),
    market.head(),
    market.run(taskId),
  ]);
  const at = Math.max(Number(head.timestamp), Math.floor(Date.now() / 1000));
  if (lease === undefined || lease.endsAt <= at) throw cannotReuseError({ reason: "not-kept" });
  const missing = at + inSeconds + spec.duration + handOverSeconds(spec) - lease.endsAt;
  if (missing > 0 && (await market.revision()) < 2) throw cannotReuseError({ reason: "lease-over" });
  const seconds = missing > 0 ? missing + (spec.keep ?? 0) : 0;
  const atMost = maxOrderCostOf(order) + costOf(ratePerHour, seconds);
  if (budget === undefined || budgetAfter(budget).allows(atMost))
    return { seconds, atMost, at, extendedSeconds: order.leases[index]?.extendedSeconds ?? 0 };
  const token = await market.token();
  throw new DekuperError(
    "NOT_ALLOWED",
    `With this run the kept machine may cost ${formatAmount(atMost, token)} in total, and the budget is ${formatAmount(budget, token)}.`,
    {
      details: { atMost, budget },
      hint: msg`Raise ${setting("budget")} or lower ${setting("duration")}. After \`dekuper stop\`, the next run has a budget of its own.`,
    },
  );
}

/** Extends the lease, if necessary, to cover the task's time limit. Returns the point in the lease at which the run starts. */
async function extendLeaseIfNeeded(options: RerunOptions, lease: OrderedLease): Promise<Run["rerun"]> {
  const { seconds, at, extendedSeconds } = await rerunCostOf(options.market, lease, options.task);
  if (seconds > 0) await extendRun({ ...options, seconds, confirm: async () => true, isKept: true });
  return { taskId: lease.taskId, at, extendedSeconds: extendedSeconds + seconds };
}

const cannotReuseError = (refusal: Refusal): DekuperError =>
  new DekuperError("WRONG_STATE", `The kept machine cannot be used: ${refusalWords(refusal)}.`, {
    details: { reason: refusal.reason },
  });
