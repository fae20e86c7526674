/** Decides how long this machine keeps the copies and secrets of a run that has ended. */
import type { Account } from "./account.ts";
import { type RunRecord, runOf } from "./record.ts";
import { concealRecord, isConcealed } from "./secrets.ts";

const DAY = 86_400;
/** How long the inputs and logs of a run stay after its end. A checkpoint may be the only copy of the work, and never expires. */
export const COPY_RETENTION_SECONDS = 30 * DAY;
/** How long a run that no supervisor has closed keeps its secrets after its end. */
export const SECRET_RETENTION_SECONDS = 7 * DAY;

/**
 * Returns when a run ended, or undefined while it is billed, is supervised, or may still order. Returns 0 if an earlier
 * release closed the run without recording the time.
 */
export async function endedAtOf(account: Account, record: RunRecord): Promise<number | undefined> {
  if (record.isClosed) return record.end?.at ?? 0;
  const run = await account.overview(record).catch(() => undefined); // in doubt, nothing expires
  if (run === undefined || run.isActive || run.supervisor !== undefined) return undefined;
  return record.end?.at ?? run.endedAt ?? run.startedAt;
}

/**
 * Deletes the secrets of runs that ended a week ago. This covers runs that no supervisor
 * closed, and runs that an earlier release stored unencrypted.
 */
export async function expireSecrets(account: Account, records: readonly RunRecord[]): Promise<void> {
  const before = account.now() - SECRET_RETENTION_SECONDS;
  for (const record of records) {
    if (record.createdAt > before * 1000 || !(await holdsSecrets(account, record))) continue;
    const endedAt = await endedAtOf(account, record);
    if (endedAt === undefined || endedAt > before) continue;
    const kind = runOf(record) === undefined ? "cancelled" : "unknown";
    await account.update(record.id, (now) =>
      now.revision === record.revision
        ? { ...now, end: now.end ?? { kind, words: "", at: endedAt }, isClosed: true }
        : now,
    );
  }
}

async function holdsSecrets(account: Account, record: RunRecord): Promise<boolean> {
  if (record.revision > 0 || record.run === undefined) return record.secrets !== undefined;
  const { run } = await concealRecord(record, account.access(record.consumer).key);
  return !isConcealed(record.run.spec) && isConcealed(run?.spec ?? {});
}
