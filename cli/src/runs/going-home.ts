/** Tells the user of a detached run that has to wait whether this machine can be off, and offers a controller in a lab. */
import type { Proposal, RunHandle, RunOptions } from "@dekuper/client";
import { unmanageableSettingOf } from "@dekuper/client/internal/runs";
import type { CommandContext } from "../context/context.ts";
import { askYesOrNo } from "../output/prompt.ts";

const ACCEPTED = Symbol("the user wants a managed run");

const isInLab = async (context: CommandContext): Promise<boolean> =>
  (await context.session()).market.network.lab !== undefined;

/** Launches with `options`. If a detached run would have to wait in a lab, it first asks whether to launch a managed one instead. */
export async function launchWithManagedOffer<Options extends RunOptions, Result>(
  context: CommandContext,
  isDetached: boolean | undefined,
  options: Options,
  launch: (options: Options) => Promise<Result>,
): Promise<Result> {
  // A run that resumes work under the account's own key cannot become a managed one.
  if (!isDetached || options.managed || options.resume || !context.isAttended || !(await isInLab(context)))
    return launch(options);
  const confirm = async (proposal: Proposal): Promise<void> => {
    const { isWaiting, trials, problem, task } = proposal;
    if ((isWaiting || trials > 1) && problem === undefined && unmanageableSettingOf(task) === undefined) {
      context.progress.clear();
      const question = `${trials > 1 ? "Trials may have" : "The run has"} to wait for a GPU. Let a workstation do the waiting, so that this machine can be off?`;
      if (await askYesOrNo(context.out, question, context.signal)) throw ACCEPTED;
    }
    await options.confirm?.(proposal);
  };
  return launch({ ...options, confirm }).catch((error: unknown) =>
    error === ACCEPTED ? launch({ ...options, managed: true }) : Promise.reject(error),
  );
}

/** Returns the notice for runs that wait on this machine. In a lab, it also says how to avoid that, or why there is no way. */
export async function stayOnNoticeOf(context: CommandContext, { admission }: RunHandle): Promise<string> {
  const notice = "This machine must stay on, or nothing that waits will start.";
  const { task, proposal } = admission;
  if (task === undefined || proposal?.resume !== undefined || !(await isInLab(context))) return notice;
  const setting = unmanageableSettingOf(task);
  return setting === undefined
    ? `${notice} To let a workstation do the waiting, repeat the command with --managed --replace.`
    : `${notice} A workstation cannot do the waiting, because of the task's \`${setting}\`.`;
}
