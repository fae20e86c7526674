import type { Clock } from "../chain/clock.ts";
import type { LeaseJournal } from "../journal/leases.ts";
import type { PartJournal } from "../journal/parts.ts";
import type { BlobStore } from "../store/blob-store.ts";
import type { LogStore } from "../store/log-store.ts";
import type { VolumeService } from "../volumes/volume-service.ts";
import { errorFields, type OracleLog } from "./log.ts";

export interface UpkeepDeps {
  readonly blobs: Pick<BlobStore, "retain" | "touch" | "sweep">;
  readonly logs: Pick<LogStore, "sweep">;
  readonly journal: Pick<LeaseJournal, "sweep"> & {
    readonly parts: Pick<PartJournal, "wanted" | "prepared">;
  };
  readonly volumes?: Pick<VolumeService, "tidy">;
  readonly clock: Clock;
  readonly log: Pick<OracleLog, "warn">;
}

const EVERY_MS = 60_000;
/** How long each round keeps needed parts, in seconds. It is long enough that a late round loses nothing. */
const HOLD_SECONDS = 900;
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
export async function tidy({ blobs, logs, journal, volumes, clock }: UpkeepDeps): Promise<void> {
  const now = clock.now();
  const seconds = Math.floor(now / 1000);
  await blobs.retain(journal.parts.wanted(now), seconds + HOLD_SECONDS);
  await blobs.retain((await volumes?.tidy(seconds)) ?? [], seconds + HOLD_SECONDS);
  await blobs.touch(journal.parts.prepared()); // an upload may take longer than unused parts stay
  await blobs.sweep(seconds);
  await logs.sweep(seconds);
  journal.sweep(now - REMEMBERED_MS);
}
