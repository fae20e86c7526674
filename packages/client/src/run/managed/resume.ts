import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { findSavedWork, type SavedWork } from "../../lease/resume/find-saved.ts";
import { encryptSpecForOrder, type PreparedTask } from "../../task/task.ts";
import { addressOf } from "../../transport/signer.ts";
import type { Account, AccountSigner } from "../account.ts";
import type { InternalOverview } from "../overview.ts";
import type { RunRecord } from "../record.ts";
import { type RunOptions, reportActivity, type Submission, shortIdOf } from "../submission.ts";
import { bucketOf } from "./bucket.ts";
import { newManagedName } from "./control.ts";
import { untilControllerEnds } from "./held.ts";

/**
 * Throws if a run cannot resume from this saved work. Resuming needs the key that encrypted the work, and a controller can
 * use only the work that providers or the bucket still have.
 */
export async function requireResumable(
  account: Account,
  from: InternalOverview,
  saved: SavedWork,
  { managed, earlier, previous, signal }: RunOptions,
): Promise<void> {
  const id = shortIdOf(from);
  const allowance = account.controllers.allowances.at(from.consumer);
  // A later controller gets this allowance's key to read the saved work, so other trials must be done with its money.
  if (from.record?.controller && !from.isActive && !(await untilControllerEnds(account, from.record, signal)))
    throw new DekuperError("WRONG_STATE", `Run ${id} has a controller that has not ended yet.`, {
      hint: "Resume when all its trials have ended.",
    });
  if (!managed) return;
  const hint = msg`Resume without ${onCommandLine("--managed", "a controller")}.`;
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
    previous,
    signal,
  });
  if (far === undefined || (far.checkpointAt ?? 0) < (saved.checkpointAt ?? 0))
    throw new DekuperError("INPUT_MISSING", `Only this machine has the newest work of run ${id}.`, { hint });
}

interface PaidTask {
  readonly access: AccountSigner;
  readonly task: PreparedTask;
}

/**
 * Moves a run that resumes a managed one without a controller to a new allowance, because the earlier controller's provider
 * knows the old key. The account funds each order. Any other run is returned as it is. `opened` is the allowance that an
 * earlier member of the same group has got.
 */
export async function withPrivateAllowance<Start extends PaidTask>(
  account: Account,
  start: Start,
  submission: Submission,
  options: RunOptions,
  opened?: AccountSigner,
): Promise<Start & { readonly managed?: Partial<RunRecord> }> {
  const { allowances } = account.controllers;
  const earlier = allowances.at(addressOf(start.access));
  if (earlier === undefined) return start;
  const managed = { parent: addressOf(account.signers[0]) };
  if (await allowances.isPrivate(earlier)) return { ...start, managed };
  await reportActivity(options, "making the run's allowance");
  const access = opened ?? account.access(await allowances.open(newManagedName(earlier.name)));
  const { spec, prepaid } = start.task;
  // Caches and volumes belong to the key that orders.
  const { inputs, project } = await submission.load(access, spec.salt);
  const task = { ...start.task, inputs, project, ...(await encryptSpecForOrder(access.key, spec, prepaid)) };
  return { ...start, access, task, managed };
}
