import {
  costOf,
  DekuperError,
  formatAmount,
  handOverSeconds,
  missingFeatures,
  type Refusal,
  refusalWords,
  rerunProblem,
  specDigest,
} from "@dekuper/protocol";
import { msg, setting } from "@dekuper/protocol/internal";
import { within } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import { mostCostOf } from "../../chain/runs.ts";
import { lacksSaves } from "../../data/volumes/project.ts";
import type { OrderedLease, Run } from "../../model/run.ts";
import { asWritten, filledMiBOf, type GivenSize, isStorageOpen, withSize } from "../../model/sizing.ts";
import { isPackageFile } from "../../task/project/packages/unused-files.ts";
import { fitted, type PreparedTask } from "../../task/task.ts";
import { isCut } from "../../transport/retries.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { sendTask } from "../upload/inputs.ts";
import { sendProject } from "../upload/volumes.ts";
import { extendRun } from "./extend.ts";
import { handOverOf } from "./hand-over.ts";
import { recordedInputs } from "./order.ts";
import type { StartOptions } from "./start-options.ts";

export interface RerunOptions
  extends Pick<
    StartOptions,
    "market" | "links" | "key" | "store" | "task" | "onProgress" | "otherKeys" | "noteFor" | "fund" | "signal"
  > {
  /** The run whose machine is kept. Fetch its result first: the node keeps only the newest. */
  readonly run: Run;
}

/** Time for a node to see an extension, or to answer again, in milliseconds. */
const PATIENCE_MS = 30_000;
const POLL_MS = 200;

/** Returns the field of the task file for which a task cannot use the machine that a run keeps, or undefined if it can. */
export function whyNotKept(run: Run, task: PreparedTask): string | undefined {
  const [lease] = run.leases;
  const { choice, rateCap, project, sizing } = task;
  const spec = asWritten(task);
  if (lease === undefined || run.spec.keep === undefined) return "keep";
  // A task with a range of workers takes those that are there.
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
    rerunProblem(asWritten(run), fits ? { ...spec, workers: run.spec.workers } : spec) ??
    (isStorageOpen(task) && sizing && filledMiBOf(spec, sizing) > keptSize(run).storageMiB
      ? "resources"
      : undefined) ??
    (secretsOf(run) === secretsOf(task) ? undefined : "secrets") ??
    // No offer is asked for, at which a node that lacks a feature would decline.
    (missingFeatures(spec.needs, [...(lease.features ?? []), ...(run.spec.needs ?? [])]).length === 0
      ? undefined
      : "need for a newer release") ??
    (isSameProject ? undefined : "project") ??
    (lacksSaves(lease, project) ? "volumes" : undefined) ??
    (JSON.stringify(choice) === JSON.stringify(run.choice) ? undefined : "choice of providers") ??
    (rateCap === undefined || lease.ratePerHour <= rateCap ? undefined : "rate")
  );
}

/** Returns the size of the workers that a run keeps. It may have moved since its first order. */
export const keptSize = (run: Run): GivenSize => withSize(run, run.leases[0]?.fit?.size).resources;

/**
 * Starts a task in the pods that a run keeps, without an order: see `whyNotKept`. It extends the lease if that is too short, within
 * the task's `budget`, which counts for all runs of the lease. The returned run replaces the earlier one under the same id.
 * Throws `WRONG_STATE` if the machine cannot be used, and `NOT_ALLOWED` for the budget. Then the earlier run is as it was.
 */
export async function rerun(options: RerunOptions): Promise<Run> {
  const { links, key, store, run, onProgress, signal } = options;
  const [kept] = run.leases;
  const problem = whyNotKept(run, options.task);
  if (problem !== undefined || kept === undefined) throw declined({ reason: "other-pods", has: problem });
  const task = await fitted(key, options.task, 1, run.spec.workers, keptSize(run));
  const { node, provider, features, taskId, index } = kept;
  const lease = { taskId, index };
  const sending = {
    signal,
    onProgress: (sent: number, total: number) =>
      onProgress?.({ step: "sending", node, provider, sent, total }),
  };
  const to = { ...options, node, features, lease, task, isRerun: true };
  const volumes = kept.volumes && (await sendProject({ ...to, volumes: kept.volumes }, sending));
  if (volumes === undefined) await sendTask(links, node, lease, task, sending);
  const [inputs, start] = await Promise.all([
    recordedInputs(task, kept),
    requireTime({ ...options, task }, kept),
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
  const next: Run = { ...run, leases: [hired], spec, sizing, inputs, secrets, budget, round, rerun: start };
  const request = {
    ...(await handOverOf(options, next, hired)),
    round,
    specDigest: specDigest(spec),
    setsUp: mustSetUp(run, next),
  };
  await store.save(next);
  const end = Date.now() + PATIENCE_MS;
  const isTaken = async (): Promise<boolean> => {
    const answer = await links
      .ask(node, "rerun", request, within(REQUEST_TIMEOUT_MS, signal))
      .catch(async (error: unknown) => {
        if (isCut(error) && Date.now() < end) return undefined;
        if (!isCut(error) && signal?.aborted !== true) await store.save(run);
        throw error;
      });
    if (answer === undefined || !("refused" in answer)) return answer !== undefined;
    if (answer.refused.reason === "too-short" && Date.now() < end) return false;
    await store.save(run);
    throw declined(answer.refused);
  };
  await poll(isTaken, { everyMs: POLL_MS, signal });
  onProgress?.({ step: "started", taskId, node });
  return next;
}

/** What one more run asks of a kept machine's lease. */
export interface RerunCost {
  /** The extension that it needs: none, or enough for the time to keep too, so that the next runs need none. */
  readonly seconds: number;
  /** The most that the lease can cost with it, for all its runs. Token base units. */
  readonly atMost: bigint;
  /** The chain's time, and the lease's extensions before this one. */
  readonly at: number;
  readonly extendedSeconds: number;
}

/** Throws `WRONG_STATE` if the lease is over or cannot be extended, and `NOT_ALLOWED` for the budget. `inSeconds`: when the run starts. */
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
  if (lease === undefined || lease.endsAt <= at) throw declined({ reason: "not-kept" });
  const missing = at + inSeconds + spec.duration + handOverSeconds(spec) - lease.endsAt;
  if (missing > 0 && (await market.revision()) < 2) throw declined({ reason: "lease-over" });
  const seconds = missing > 0 ? missing + (spec.keep ?? 0) : 0;
  const atMost = mostCostOf(order) + costOf(ratePerHour, seconds);
  if (budget === undefined || atMost <= budget)
    return { seconds, atMost, at, extendedSeconds: order.leases[index]?.extendedSeconds ?? 0 };
  const token = await market.token();
  throw new DekuperError(
    "NOT_ALLOWED",
    `With this run the kept machine may cost ${formatAmount(atMost, token)} in all, and the budget is ${formatAmount(budget, token)}.`,
    {
      details: { atMost, budget },
      hint: msg`Raise ${setting("budget")} or lower ${setting("duration")}. After \`dekuper stop\`, the next run has a budget of its own.`,
    },
  );
}

/** Makes the lease last for the task's time limit. Returns where the run begins in the lease's time. */
async function requireTime(options: RerunOptions, lease: OrderedLease): Promise<Run["rerun"]> {
  const { seconds, at, extendedSeconds } = await rerunCostOf(options.market, lease, options.task);
  if (seconds > 0) await extendRun({ ...options, seconds, confirm: async () => true, isKept: true });
  return { taskId: lease.taskId, at, extendedSeconds: extendedSeconds + seconds };
}

/** Tells whether a file has changed that the setup names, or that installers read. */
function mustSetUp(before: Run, next: Run): boolean {
  const { setup } = next.spec;
  const relevant = ({ inputs }: Run) =>
    JSON.stringify(
      inputs?.files?.digests.filter(
        ([path]) =>
          isPackageFile(path) ||
          path.endsWith(".python-version") ||
          setup?.includes(path.split("/").at(-1) ?? path),
      ),
    );
  return setup !== undefined && relevant(before) !== relevant(next);
}

const declined = (refusal: Refusal): DekuperError =>
  new DekuperError("WRONG_STATE", `The kept machine cannot be used: ${refusalWords(refusal)}.`, {
    details: { reason: refusal.reason },
  });
