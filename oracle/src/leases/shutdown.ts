/**
 * Lets all runs save before their machines go down together with the daemon's, as a workstation's do.
 *
 * A run normally ends as drained, which stops its billing, and its supervisor resumes it wherever there is room. But if the machine
 * only reboots and nobody supervises the run, it is paused instead, and the daemon restarts it from that save after the boot.
 */

import type { LeaseRef } from "@dekuper/protocol";
import { endedBecause } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import { isPausedAndSaved } from "./run-status.ts";

export interface ShutdownDeps {
  readonly journal: Pick<LeaseJournal, "live" | "find" | "recordPause" | "recordRelease" | "recordStop">;
  /** Tells whether a consumer has just asked about the lease. */
  readonly isWatched: (lease: LeaseRef) => boolean;
  readonly hurry: () => void;
  readonly reader: Pick<ChainReader, "now">;
  readonly clock: Clock;
}

export interface ShutdownOptions {
  readonly isReboot: boolean;
  /** Ends the wait. Runs that have not saved by then keep their last snapshot. */
  readonly signal: AbortSignal;
}

const POLL_MS = 250;
/** Longer than any shutdown. */
const PAUSE_SECONDS = 3_600;
/** The time for the last transaction to be mined and for a supervisor to take the save: a base, and half of a gigabit line. */
const HANDOVER_MS = 30_000;
const HANDOVER_BYTES_PER_MS = 60_000;

/** The leases that have been ordered, and still have their machines. */
export const activeLeasesOf = (journal: Pick<LeaseJournal, "live">): LeaseRecord[] =>
  journal.live().filter(({ steps }) => steps.has("hired") && !steps.has("torn_down"));

/** Resolves when all runs have saved. The node must have stopped quoting; an order that arrives meanwhile starts after the boot. */
export async function saveForShutdown(deps: ShutdownDeps, options: ShutdownOptions): Promise<void> {
  await Promise.all(activeLeasesOf(deps.journal).map((lease) => saveLease(deps, lease, options)));
}

/** Call it when the daemon starts. */
export function resumeAfterReboot(journal: ShutdownDeps["journal"]): void {
  for (const lease of journal.live()) if (lease.pause?.isForReboot) journal.recordPause(lease, { until: 0 });
}

async function saveLease(
  deps: ShutdownDeps,
  lease: LeaseRecord,
  { isReboot, signal }: ShutdownOptions,
): Promise<void> {
  const { journal, reader, clock } = deps;
  const now = (): LeaseRecord => journal.find(lease) ?? lease;
  const until = async (isDone: (record: LeaseRecord) => boolean): Promise<void> => {
    while (!signal.aborted && !isDone(now())) await clock.sleep(POLL_MS, signal);
  };
  const isWatched = deps.isWatched(lease);
  const isPaused = isReboot && !isWatched && !isEnding(lease) && lease.pause === undefined;
  if (isPaused && !lease.steps.has("started")) return;
  if (isPaused) journal.recordPause(lease, { until: reader.now() + PAUSE_SECONDS, isForReboot: true });
  else if (!isEnding(lease)) journal.recordStop(lease, "drained", endedBecause("drained", "node"));
  deps.hurry();
  await until(
    (record) => hasEnded(record) || (isPaused && (isPausedAndSaved(record) || !record.steps.has("started"))),
  );
  if (!hasEnded(now())) return;
  if (now().keepsUntil !== undefined) journal.recordRelease(lease);
  deps.hurry();
  const { checkpoint, output } = now();
  const bytes = isWatched ? (checkpoint?.size ?? 0) + (output?.size ?? 0) : 0;
  const end = clock.now() + HANDOVER_MS + bytes / HANDOVER_BYTES_PER_MS;
  // The pods go before the last claim is mined. Only a closed lease is known to bill no more.
  await until((record) => clock.now() >= end || (record.isClosed && (!isWatched || isTaken(record))));
}

const hasEnded = ({ result, left, isClosed }: LeaseRecord): boolean =>
  isClosed || (result ?? left) !== undefined;

const isEnding = (record: LeaseRecord): boolean =>
  hasEnded(record) || (record.stopCause ?? record.run) !== undefined;

/** Tells whether the consumer has confirmed its copy of the result, or of the last checkpoint. */
const isTaken = ({ fetchedAt, kept, checkpoint }: LeaseRecord): boolean =>
  fetchedAt !== undefined || (kept !== undefined && kept === checkpoint?.digest);
