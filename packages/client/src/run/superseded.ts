/** Deletes local checkpoints as soon as newer work supersedes them. If the deletion fails, they expire later. */
import { hasFirstFormatSaves } from "../model/older-formats/save-format.ts";
import type { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";

const hasSucceeded = ({ end, isDelivered }: RunRecord): boolean =>
  end?.kind === "succeeded" && isDelivered === true;

/** Prunes a run's checkpoints when it is closed. After a success, the second newest checkpoint is no longer needed. */
export async function pruneCheckpointsAtEnd(account: Account, record: RunRecord): Promise<void> {
  const isSpare = hasSucceeded(record) && record.run !== undefined && !hasFirstFormatSaves(record.run);
  // Copies that cannot be deleted now expire later.
  await account.host.files.dropCheckpoints?.(record, isSpare ? "previous" : "partial").catch(() => undefined);
  await dropSupersededCheckpoints(account, record);
}

/**
 * Deletes the checkpoints of the run that this one resumed from, once this run has succeeded or has a local checkpoint of
 * a later step. A run with a different name is a branch, and supersedes nothing. Returns false if it should be called
 * again later.
 */
export async function dropSupersededCheckpoints(account: Account, record: RunRecord): Promise<boolean> {
  const { files, store } = account.host;
  const { id, name, resumes, run } = record;
  if (files.dropCheckpoints === undefined || resumes === undefined || run === undefined) return true;
  try {
    const before = await store.load(resumes);
    if (!before?.isClosed || before.name !== name) return true;
    const { step: reached = Number.POSITIVE_INFINITY } = before.end?.reached ?? {};
    const isPassed = async (site: number): Promise<boolean> => {
      const { step = 0 } = (await files.checkpoints(record)(site).newest()) ?? {};
      // The earlier run may itself have started over, so compare with its checkpoint from before that restart too.
      return step > reached && step > ((await files.checkpoints(before)(site).earlier?.())?.step ?? 0);
    };
    if (!hasSucceeded(record) && !(await Promise.all([...run.leases.keys()].map(isPassed))).every(Boolean))
      return false;
    const others = await account.recent();
    if (others.some((other) => other.id !== id && other.resumes === resumes && !other.isClosed)) return false;
    await files.dropCheckpoints(before, "all");
  } catch {
    // The checkpoints will expire later anyway.
  }
  return true;
}
