import type { RunHandle, RunOptions } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { CALLER_ATTACHED_ENV_VAR, isInCi } from "../../base/interrupt.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { collectResults, superviseInForeground } from "../../runs/background.ts";
import { retryDeletions } from "../../runs/deletions.ts";
import { unambiguousRunName } from "../../runs/find-run.ts";
import { launchWithManagedOffer } from "../../runs/going-home.ts";
import { planSummaryJson } from "../../runs/plan/briefing.ts";
import { explainRunExistsError, launchPrompts, type NameConflictFlags } from "../../runs/questions.ts";
import { refillAllowances } from "../../runs/refills.ts";
import { Reporter } from "../../runs/reporter.ts";
import { saveTask } from "../../task/generated-file.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import { normalizeResumeFlags, type ResumeFlags } from "../../task/resume-flag.ts";
import { sweepWithArray } from "../../task/slurm-script.ts";
import { taskFlagsOf } from "../../task/task-flags.ts";
import { type TaskCommandLineFlags, taskFromCommandLine } from "../../task/typed-task.ts";
import { expireLocalCopies } from "./copies.ts";
import { detachAndReport, followToEnd } from "./follow.ts";
import { plan } from "./plan.ts";
import { detachRoles, followRoles } from "./roles.ts";
import { sweep } from "./sweep.ts";
import { rerunWithoutSweepError } from "./sweep-messages.ts";

export interface RunFlags extends TaskCommandLineFlags, NameConflictFlags, ResumeFlags {
  readonly to?: string | undefined;
  readonly wait?: boolean | undefined;
  readonly dryRun?: boolean;
  readonly detach?: boolean;
  readonly stopOnExit?: boolean;
  readonly metric?: string;
  readonly keep?: string | undefined;
  readonly rerun?: boolean | undefined;
}

/** `dekuper run FILE`: launches a task, follows its log and downloads the result. */
export const run: Handler<RunFlags> = async (context, args, flags) => {
  if (flags.dryRun === true) return plan(context, args, flags);
  const answer = await submit(context, args, flags);
  // The first commands of a loop have seen to this.
  if (context.held?.submittedAt && flags.detach) return answer;
  await collectResults(context).catch(() => undefined); // `list` and `status` still name those results
  await Promise.all([retryDeletions(context), refillAllowances(context)]);
  return expireLocalCopies(context, answer);
};

/**
 * Returns the options that make `--wait --detach` return once the run is stored. A CI job's machine may vanish before the launch,
 * and a program that follows the run expects the launch's errors. Somebody who is asked to confirm sees the providers' own offers.
 */
function deferralOf(
  { env, isAttended }: CommandContext,
  { wait, detach }: RunFlags,
  isManaged: boolean | undefined,
): Pick<RunOptions, "leavesLaunch" | "storesAtOnce"> {
  if (!wait || !detach || isManaged || isInCi(env) || env[CALLER_ATTACHED_ENV_VAR] !== undefined) return {};
  return { leavesLaunch: true, storesAtOnce: !isAttended };
}

const submit: Handler<RunFlags> = async (context, args, flags) => {
  if (flags.detach && flags.stopOnExit)
    throw new DekuperError("USAGE", "--detach and --stop-on-exit exclude each other.");
  const wanted = await taskFromCommandLine(context, args, flags);
  (await context.dekuper()).expectTask();
  const session = await context.session();
  const save = () =>
    saveTask(wanted, (line) => {
      context.progress.clear();
      context.out.note(line);
    });
  const swept = sweepWithArray(wanted.array, { ...taskFlagsOf(context), ...flags });
  if (swept !== undefined)
    return sweep(context, wanted, save, { ...flags, ...normalizeResumeFlags(flags), sweep: swept });
  if (flags.rerun) throw rerunWithoutSweepError();
  const { to, wait } = flags;
  const reporter = new Reporter(context);
  const prompts = launchPrompts(context, session, flags, reporter);
  const taskOptions = await taskOptionsOf(context, wanted);
  const options = {
    ...prompts,
    ...taskOptions,
    to,
    wait,
    ...deferralOf(context, flags, taskOptions.managed),
    ...normalizeResumeFlags(flags),
  };
  const runs: RunHandle[] = [];
  const name = async (): Promise<string> => {
    const first = await (runs[0] as RunHandle).overview();
    return first.sweep ?? unambiguousRunName(session, first);
  };
  const onSubmitted = (run: RunHandle): void => void runs.splice(0, runs.length, run, ...run.replicas);
  return superviseInForeground(
    context,
    { runs, name, stopsOnExit: flags.stopOnExit, detaches: flags.detach },
    async (onFollowing) => {
      const started = await launchWithManagedOffer(context, flags.detach, options, (chosen) =>
        session.dekuper.run(wanted.path, { ...chosen, onSubmitted }),
      ).catch((error: unknown) => Promise.reject(explainRunExistsError(session, error)));
      const { task, proposal } = started.admission;
      if (task !== undefined) await save();
      const local = await started.local();
      const known = task ?? local.launched;
      const told = known && planSummaryJson(context.out.caller, known, proposal);
      const hasRoles = local.trial?.replica !== undefined;
      if (flags.detach) return (hasRoles ? detachRoles : detachAndReport)(context, started, told);
      onFollowing();
      return (hasRoles ? followRoles : followToEnd)(context, started, reporter, {
        again: wanted.again,
        told,
      });
    },
  );
};
