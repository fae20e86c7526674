/** Deletes this machine's checkpoints as soon as later work has taken their place. A failure leaves them to expire. */
import type { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";

const hasSucceeded = ({ end, isDelivered }: RunRecord): boolean =>
  end?.kind === "succeeded" && isDelivered === true;

/** Call it when a run is closed. After a success, nobody goes back to the checkpoint before the last. */
export async function dropAtEnd(account: Account, record: RunRecord): Promise<void> {
  const isSpare =
    hasSucceeded(record) &&
    record.run?.leases.every(({ features }) => features?.includes("previous-checkpoint"));
  await account.host.files.dropCheckpoints?.(record, isSpare ? "previous" : "partial").catch(() => undefined);
  await dropResumed(account, record);
}

/**
 * Deletes the checkpoints of the run that this one has gone on from, once it has succeeded or this machine has a checkpoint of a later
 * step. A run of another name is a branch, and supersedes nothing. Returns false while it may still come to that.
 */
export async function dropResumed(account: Account, record: RunRecord): Promise<boolean> {
  const { files, store } = account.host;
  const { id, name, resumes, run } = record;
  if (files.dropCheckpoints === undefined || resumes === undefined || run === undefined) return true;
  try {
    const before = await store.load(resumes);
    if (!before?.isClosed || before.name !== name) return true;
    const { step: reached = Number.POSITIVE_INFINITY } = before.end?.reached ?? {};
    const isPassed = async (site: number): Promise<boolean> => {
      const { step = 0 } = (await files.checkpoints(record)(site).newest()) ?? {};
      // The run before may itself have begun again.
      return step > reached && step > ((await files.checkpoints(before)(site).earlier?.())?.step ?? 0);
    };
    if (!hasSucceeded(record) && !(await Promise.all([...run.leases.keys()].map(isPassed))).every(Boolean))
      return false;
    const others = await account.recent();
    if (others.some((other) => other.id !== id && other.resumes === resumes && !other.isClosed)) return false;
    await files.dropCheckpoints(before, "all");
  } catch {
    // They expire.
  }
  return true;
}
