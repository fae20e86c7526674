/** Decides how long this machine keeps the copies and secrets of a run that has ended. */
import type { Account } from "./account.ts";
import { type RunRecord, runOf } from "./record.ts";
import { concealRecord, isConcealed } from "./secrets.ts";

const DAY = 86_400;
/** A checkpoint may be the only copy of the work, so it is kept this long after the user is warned that it will expire. */
const EXPIRY_NOTICE_SECONDS = 7 * DAY;
const DEFAULT_RETENTION_SECONDS = 30 * DAY;
/** How long a run that no supervisor has closed keeps its secrets after its end. */
export const SECRET_RETENTION_SECONDS = 7 * DAY;

/** The facts that decide when the local copies of an ended run expire. Times are Unix times. */
export interface ExpiryFacts {
  readonly endedAt: number;
  /** True if the run succeeded and its result is on this machine. */
  readonly isDone: boolean;
  readonly hasCheckpoint: boolean;
  /** When the user was warned that the checkpoint will expire. */
  readonly toldAt: number | undefined;
}

/** Decides how long to keep a run's copies, and whether it is time to warn the user. */
export function expiryOf(
  { endedAt, isDone, hasCheckpoint, toldAt }: ExpiryFacts,
  now: number,
): { readonly keptUntil: number; readonly mustTell: boolean } {
  if (!hasCheckpoint) return { keptUntil: endedAt + DEFAULT_RETENTION_SECONDS, mustTell: false };
  const dueAt = endedAt + (isDone ? EXPIRY_NOTICE_SECONDS : DEFAULT_RETENTION_SECONDS);
  // Ignore an outdated warning: the run may have resumed and ended again since then.
  const told = toldAt !== undefined && toldAt >= dueAt - EXPIRY_NOTICE_SECONDS ? toldAt : undefined;
  return {
    keptUntil: Math.max(dueAt, (told ?? now) + EXPIRY_NOTICE_SECONDS),
    mustTell: told === undefined && now >= dueAt - EXPIRY_NOTICE_SECONDS,
  };
}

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
