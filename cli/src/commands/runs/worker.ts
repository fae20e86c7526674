import type { RunOverview } from "@dekuper/client";
import { locateWorker, type NodeLeaseRef } from "@dekuper/client/internal/runs";
import { poll } from "@dekuper/client/internal/time";
import { describeVerdict, recordedChoiceOf, trustOf } from "@dekuper/client/internal/trust";
import { DekuperError, MAX_WORKERS, type RequestOf } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { Session } from "../../context/session.ts";
import { findLaunchedRun } from "../../runs/find-run.ts";

/** How often to poll a node while its workers are starting, in milliseconds. */
const POLL_INTERVAL_MS = 500;

/** Identifies one worker of a run. `rank` is its index in the whole run, and `place.rank` its index at its own provider. */
export interface Worker {
  readonly run: RunOverview;
  readonly session: Session;
  readonly rank: number;
  readonly node: NodeLeaseRef["node"];
  readonly place: RequestOf<"stats">;
}

/** Finds a worker by a run's name and `--worker`, and waits until its command has started. */
export async function waitForWorker(context: CommandContext, text: string, worker: string): Promise<Worker> {
  const { run, session } = await findLaunchedRun(context, text, { waits: true, prefersActive: true });
  context.progress.step("connecting to the provider");
  const workers = await session.dekuper.read(run, context.signal).workerCount();
  const rank = readRank(worker, workers);
  const { node, ...place } = locateWorker(run, rank, workers);
  const [verdict] = await Promise.all([
    trustOf(session)
      .verdict(node, recordedChoiceOf(run))
      .catch(() => undefined), // a damaged policy must not keep the user from their files
    waitForWorkersToStart(context, session, { node, ...place }),
  ]);
  if (verdict?.isAdmitted === false) {
    context.progress.clear();
    context.out.warn(`This provider is ${describeVerdict(verdict)}. It can read all that you send it.`);
  }
  return { run, session, rank, node, place };
}

/** Parses `--worker`, a zero-based worker rank. */
export function readRank(text: string, workers: number = MAX_WORKERS): number {
  const rank = /^\d{1,3}$/.test(text) ? Number(text) : Number.NaN;
  if (rank < workers) return rank;
  throw new DekuperError("USAGE", `--worker: got ${text}, expected a number from 0 to ${workers - 1}.`);
}

/**
 * Waits while the node reports that a lease's workers are still starting. If the node cannot be asked, returns so that the
 * caller's next request reports the error.
 */
export async function waitForWorkersToStart(
  context: CommandContext,
  { links }: Session,
  { node, taskId, index, job }: NodeLeaseRef,
): Promise<void> {
  const { progress, signal } = context;
  const hasStarted = async (): Promise<boolean> => {
    const status = await links.ask(node, "status", { taskId, index, job }, signal).catch(() => undefined);
    if (status?.phase !== "waiting" && status?.phase !== "starting") return true;
    progress.step("waiting for the command to start");
    return false;
  };
  await poll(hasStarted, { everyMs: POLL_INTERVAL_MS, signal });
}
