import { DekuperError } from "@dekuper/protocol";
import { findSavedWork, type SavedWork } from "../../lease/resume/find-saved.ts";
import type { Account } from "../account.ts";
import type { RunOverview } from "../overview.ts";
import { type RunOptions, shortIdOf } from "../submission.ts";
import { bucketOf } from "./bucket.ts";
import { untilControllerEnds } from "./held.ts";

/**
 * Throws if a run cannot resume from this saved work. Resuming needs the key that encrypted the work, and a controller can
 * use only the work that providers or the bucket still have.
 */
export async function requireResumable(
  account: Account,
  from: RunOverview,
  saved: SavedWork,
  { managed, earlier, signal }: RunOptions,
): Promise<void> {
  const id = shortIdOf(from);
  const allowance = account.controllers.allowances.at(from.consumer);
  if (allowance?.isClosed)
    throw new DekuperError(
      "WRONG_STATE",
      `Run ${id} was managed, and its allowance is closed, so nothing can resume with its key.`,
      {
        hint: `\`dekuper fetch ${id}\` and \`dekuper fetch ${id} --checkpoint\` bring its files. Upload them as inputs.`,
      },
    );
  // A controller refunds its whole allowance when it ends, so nothing may be paid in before then.
  if (from.record?.controller && !from.isActive && !(await untilControllerEnds(account, from.record, signal)))
    throw new DekuperError("WRONG_STATE", `Run ${id} has a controller that has not ended yet.`, {
      hint: "Resume when all its trials have ended.",
    });
  if (!managed) return;
  const hint = "Resume without --managed.";
  if (allowance === undefined)
    throw new DekuperError(
      "USAGE",
      `Your own key has encrypted the work of run ${id}, and no controller gets that key.`,
      { hint },
    );
  const bucket = from.record && bucketOf(account.host.files, from.record);
  const far = await findSavedWork({
    ...account.access(from.consumer),
    run: saved.run,
    bucket,
    earlier,
    signal,
  });
  if (far === undefined || (far.checkpointAt ?? 0) < (saved.checkpointAt ?? 0))
    throw new DekuperError("INPUT_MISSING", `Only this machine has the newest work of run ${id}.`, { hint });
}
