import { setImmediate as yieldToOthers } from "node:timers/promises";
import type { Clock } from "../chain/clock.ts";
import { holdersOf, type LeaseJournal, type LeaseRecord } from "../journal/leases.ts";
import { bundlesOf } from "../journal/snapshots.ts";
import { deletionOf } from "../lease/deletion.ts";
import { errorFields, type OracleLog } from "../service/log.ts";
import type { BlobStore } from "../store/blob-store.ts";
import type { LogStore } from "../store/log-store.ts";
import { deliveryOf, givenTo, heldBy, holderOf, SPARE, savedAs } from "../store/pins.ts";
import type { Pin } from "../store/store-process.ts";

export interface UpkeepDeps {
  readonly blobs: Pick<BlobStore, "pins" | "drop">;
  readonly logs: Pick<LogStore, "sweep">;
  readonly journal: Pick<LeaseJournal, "sweep" | "find">;
  /** The other holders of parts, which remove what has expired at a Unix time. */
  readonly holders: readonly { tidy(now: number): Promise<void> }[];
  readonly clock: Clock;
  readonly log: Pick<OracleLog, "warn">;
}

const EVERY_MS = 60_000;
/** How long the data of an abandoned order stays, so that an interrupted upload can go on, in milliseconds. */
const SPARE_MS = 3 * 3_600_000;
/** How long a lease that is over can be asked about, milliseconds. */
const REMEMBERED_MS = 60 * 86_400_000;

/** Deletes data every minute that no lease needs any more. */
export async function keepUp(deps: UpkeepDeps, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await tidy(deps).catch((error: unknown) => deps.log.warn({ error: errorFields(error) }, "upkeep-failed"));
    await deps.clock.sleep(EVERY_MS, signal);
  }
}

/** One round. */
export async function tidy({ blobs, logs, journal, holders, clock }: UpkeepDeps): Promise<void> {
  const now = clock.now();
  const seconds = Math.floor(now / 1000);
  const byLease = Map.groupBy(await blobs.pins(""), ({ name }) => JSON.stringify(holderOf(name).lease));
  for (const pins of byLease.values()) {
    const { lease } = holderOf(pins[0]?.name ?? "");
    const record = lease && journal.find(lease);
    const isSpare = ({ name }: Pin) => lease !== undefined || name === `${SPARE}orphans`;
    await blobs.drop(
      pins.filter((pin) =>
        record ? !isNeeded(pin, record, now) : isSpare(pin) && now - pin.changedAt > SPARE_MS,
      ),
    );
    await yieldToOthers();
  }
  for (const holder of holders) await holder.tidy(seconds);
  await logs.sweep(seconds);
  journal.sweep(now - REMEMBERED_MS);
}

/** Tells whether a lease needs one of its pins. While it is live, `Bundles` drops the trees that are superseded. */
function isNeeded({ name }: Pin, record: LeaseRecord, now: number): boolean {
  const { closedAt, round, previousCheckpoint } = record;
  if (name.startsWith(givenTo(record))) return closedAt === undefined;
  if (closedAt !== undefined && now / 1000 > (deletionOf(record) as number)) return false;
  if (name.includes("/delivery/")) return name.startsWith(deliveryOf(record, round?.number));
  if (closedAt === undefined || name.startsWith(savedAs(record, "spec"))) return true;
  return holdersOf(
    previousCheckpoint,
    ...bundlesOf(record, "checkpoint"),
    ...bundlesOf(record, "output"),
  ).has(heldBy(name));
}
