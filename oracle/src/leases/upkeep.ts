/**
 * Garbage collection for the daemon's state folder. A chunk stays in the blob store as long as a pin, a named reference,
 * holds it. Each pass drops the pins that their leases no longer need, and then removes expired volumes, downloads, logs
 * and lease records.
 */

import { setImmediate as yieldToOthers } from "node:timers/promises";
import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import {
  digestOfPin,
  isInputPin,
  ownerOfPin,
  resultPinPrefix,
  savedPinPrefixOfKind,
  TEMPORARY_PIN_PREFIX,
} from "../storage/chunks/pins.ts";
import type { Pin } from "../storage/chunks/store-process.ts";
import { bundleAndTreeDigests, type LeaseJournal, type LeaseRecord } from "../storage/journal/leases.ts";
import { retainedBundlesOf } from "../storage/journal/snapshots.ts";
import type { LogStore } from "../storage/logs/log-store.ts";
import { deletionTimeOf } from "./deletion.ts";

export interface UpkeepDeps {
  readonly blobs: Pick<BlobStore, "pins" | "drop">;
  readonly logs: Pick<LogStore, "sweep">;
  readonly journal: Pick<LeaseJournal, "sweep" | "find" | "findJob">;
  /** Other services that store chunks. `tidy` removes whatever has expired by `now`, in Unix seconds. */
  readonly holders: readonly { tidy(now: number): Promise<void> }[];
  readonly clock: Clock;
  readonly log: Pick<OracleLog, "warn">;
}

const CLEANUP_INTERVAL_MS = 60_000;
/** How long to keep the data of an abandoned order, so that an interrupted upload can resume. */
const ABANDONED_DATA_TTL_MS = 3 * 3_600_000;
/** How long the record of an ended lease remains available for queries. */
const LEASE_RECORD_TTL_MS = 60 * 86_400_000;

/** Once a minute, deletes data that no lease needs any more. */
export async function runCleanupLoop(deps: UpkeepDeps, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await deleteExpiredData(deps).catch((error: unknown) =>
      deps.log.warn({ error: errorFields(error) }, "upkeep-failed"),
    );
    await deps.clock.sleep(CLEANUP_INTERVAL_MS, signal);
  }
}

/** Runs one garbage collection pass. */
export async function deleteExpiredData({ blobs, logs, journal, holders, clock }: UpkeepDeps): Promise<void> {
  const now = clock.now();
  const seconds = Math.floor(now / 1000);
  const byLease = Map.groupBy(await blobs.pins(""), ({ name }) =>
    JSON.stringify([ownerOfPin(name).lease, isInputPin(name)]),
  );
  for (const pins of byLease.values()) {
    const { name = "" } = pins[0] ?? {};
    const { lease } = ownerOfPin(name);
    const record = lease && (isInputPin(name) ? journal.find(lease) : journal.findJob(lease));
    const isSpare = ({ name }: Pin) => lease !== undefined || name === `${TEMPORARY_PIN_PREFIX}orphans`;
    await blobs.drop(
      pins.filter((pin) =>
        record ? !isPinNeeded(pin, record, now) : isSpare(pin) && now - pin.changedAt > ABANDONED_DATA_TTL_MS,
      ),
    );
    await yieldToOthers();
  }
  for (const holder of holders) await holder.tidy(seconds);
  await logs.sweep(seconds);
  journal.sweep(now - LEASE_RECORD_TTL_MS);
}

/** Returns true if a lease still needs this pin. While the lease is active, `Bundles` drops superseded trees itself. */
function isPinNeeded({ name }: Pin, record: LeaseRecord, now: number): boolean {
  const { closedAt, round, previousCheckpoint } = record;
  if (isInputPin(name)) return closedAt === undefined;
  if (closedAt !== undefined && now / 1000 > (deletionTimeOf(record) as number)) return false;
  if (name.includes("/delivery/")) return name.startsWith(resultPinPrefix(record, round?.number));
  if (closedAt === undefined || name.startsWith(savedPinPrefixOfKind(record, "spec"))) return true;
  return bundleAndTreeDigests(
    previousCheckpoint,
    ...retainedBundlesOf(record, "checkpoint"),
    ...retainedBundlesOf(record, "output"),
  ).has(digestOfPin(name));
}
