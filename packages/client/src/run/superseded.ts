/**
 * Deletes the local checkpoints that newer work has made redundant. No other checkpoint is ever deleted unless the user
 * asks, and a failed deletion only wastes space.
 */
import { canonicalJson, type Digest, digestOf } from "@dekuper/protocol";
import { hasFirstFormatSaves } from "../model/older-formats/save-format.ts";
import type { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";

const hasSucceeded = ({ end, isDelivered }: RunRecord): boolean =>
  end?.kind === "succeeded" && isDelivered === true;

/** Tells whether a run has done its work, and the user has its final checkpoint as plain files. */
const hasUnpackedCheckpoint = (record: RunRecord): boolean =>
  (hasSucceeded(record) || record.end?.kind === "lead-ended") && Boolean(record.exportedCheckpoints?.length);

/** Prunes the checkpoints of a run that has ended. After a success, only the final one is needed, and only once. */
export async function pruneCheckpointsAtEnd(account: Account, record: RunRecord): Promise<void> {
  const isSpare = hasSucceeded(record) && record.run !== undefined && !hasFirstFormatSaves(record.run);
  const which = hasUnpackedCheckpoint(record) ? "unpacked" : isSpare ? "previous" : "partial";
  await account.host.files.dropCheckpoints?.(record, which).catch(() => undefined); // that only wastes space
  await dropSupersededCheckpoints(account, record);
}

const workOf = ({ name, run }: RunRecord): Digest =>
  digestOf(
    canonicalJson({ name, command: run?.spec.command, env: run?.spec.env, inputs: run?.inputs?.content }),
  );

/**
 * Tells whether a resumed run merely continues an unfinished one. With another name, command, variable or input it is a
 * variant, and the user may start further variants from the same save. Both records must be as they are stored, with
 * their secrets concealed.
 */
const continues = (record: RunRecord, before: RunRecord): boolean =>
  before.end?.outcome !== "Success" && before.end?.kind !== "succeeded" && workOf(record) === workOf(before);

/**
 * Deletes the checkpoints of the run that this one continues, once this machine has its final checkpoint or one of a later
 * step. Returns false if it should be called again later.
 */
export async function dropSupersededCheckpoints(account: Account, record: RunRecord): Promise<boolean> {
  const { files, store } = account.host;
  const { id, resumes, run } = record;
  if (files.dropCheckpoints === undefined || resumes === undefined || run === undefined) return true;
  try {
    const [stored, before] = [await store.load(id), await store.load(resumes)];
    if (!stored || !before?.isClosed || !continues(stored, before)) return true;
    const { step: reached = Number.POSITIVE_INFINITY } = before.end?.reached ?? {};
    const isPassed = async (site: number): Promise<boolean> => {
      const { step = 0 } = (await files.checkpoints(record)(site).newest()) ?? {};
      // The earlier run may itself have started over, so compare with its checkpoint from before that restart too.
      return step > reached && step > ((await files.checkpoints(before)(site).earlier?.())?.step ?? 0);
    };
    const isFinished = hasUnpackedCheckpoint(record);
    // The same work may well diverge again, so a later step proves nothing.
    if (!isFinished && before.end?.kind === "diverged") return false;
    if (!isFinished && !(await Promise.all([...run.leases.keys()].map(isPassed))).every(Boolean))
      return false;
    const others = await account.recent();
    if (others.some((other) => other.id !== id && other.resumes === resumes && !other.isClosed)) return false;
    await files.dropCheckpoints(before, "all");
  } catch {
    // The checkpoints stay until the user clears them.
  }
  return true;
}
