import { DekuperError } from "@dekuper/protocol";
import { mergeHolders } from "../../model/exposure.ts";
import { settleFindings } from "../../model/findings.ts";
import { inheritedIdsOf } from "../../model/inheritance.ts";
import type { PreparedTask } from "../../task/task.ts";
import { attachTrees, type Chain, openChain, planInheritance } from "../after/inherit.ts";
import { missedCheckpointWarnings } from "../after/missed-checkpoint.ts";
import { loadPredecessors } from "../after/predecessor.ts";
import { traceInherited } from "../consent/provenance.ts";
import { AWAITS_RUN } from "../waiting.ts";
import { emitMessage, type StepContext } from "./context.ts";

/** Lists the files of the runs that this one follows, if any. Throws a retryable error while one of them is still going. */
export async function requirePredecessor({
  account,
  record,
  signal,
}: StepContext): Promise<Chain | undefined> {
  const { inherits } = record.task?.spec ?? {};
  if (inherits === undefined) return undefined;
  // A wait may last for weeks, so leave the chain alone while a supervisor keeps a record up to date.
  let [isWatched, hasFailed] = [false, false];
  for (const id of inheritedIdsOf({ inherits })) {
    const known = await account.host.store.load(id);
    hasFailed ||= known?.end !== undefined && known.end.kind !== "succeeded";
    if (known && !known.end && !known.controller)
      isWatched ||= Boolean(await account.host.locks.supervisorOf(known));
  }
  const chain =
    isWatched && !hasFailed
      ? undefined
      : await openChain(account, await loadPredecessors(account, inherits), signal);
  if (chain !== undefined && !chain.isPending) return chain;
  throw new DekuperError("WRONG_STATE", `${record.task?.inheritance?.label} has not ended yet.`, {
    details: { reason: AWAITS_RUN },
    hint: "Nothing is billed until it has succeeded.",
    retryable: true,
  });
}

/**
 * Makes room in a task for the files of `chain`. Call `attach` once there is a provider, because it may read them all.
 * The returned context knows every node that has held them.
 */
export async function inheritFiles<Task extends PreparedTask>(
  context: StepContext,
  given: Task,
  chain: Chain | undefined,
): Promise<{ readonly context: StepContext; readonly task: Task; attach(task: Task): Promise<Task> }> {
  if (chain === undefined) return { context, task: given, attach: async (task) => task };
  const { key } = context.access;
  const { task, warnings, chosen } = await planInheritance(key, given, chain);
  const attach = (final: Task) => attachTrees(key, final, chain, chosen);
  if (!given.inheritance?.isPending) return { context, task, attach };
  // The results were unknown at admission, and now there is nobody to ask.
  const missed = context.record.resumes ? [] : await missedCheckpointWarnings(task, chain.ancestors, chosen);
  await settleFindings([...warnings, ...missed], { allow: task.allow });
  for (const { message, parts } of warnings) emitMessage(context, parts ?? message, true);
  // The earlier run may have got its provider, or another one, since this run was admitted.
  const holders = (await traceInherited(context, task)).map((files) => files.holders);
  const {
    inheritance,
    spec: { inputBytes },
  } = task;
  const record = await context.update((now) => ({
    ...now,
    heldBy: mergeHolders(now.heldBy ?? [], ...holders),
    task: now.task && { ...now.task, inheritance, spec: { ...now.task.spec, inputBytes } },
  }));
  return { context: { ...context, record }, task, attach };
}
