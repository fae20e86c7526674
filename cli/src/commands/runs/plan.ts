import { goalOf, maskTrialValues, trialsOf } from "@dekuper/client/internal/tasks";
import { withOptions } from "../../base/command-line.ts";
import type { Handler } from "../../context/handler.ts";
import { renderErrorForCaller } from "../../output/caller-messages.ts";
import { describeActiveRun } from "../../runs/find-run.ts";
import { planSummaryJson, printPlanSummary } from "../../runs/plan/briefing.ts";
import { offersJson } from "../../runs/plan/offers.ts";
import { printPlan } from "../../runs/plan/print-plan.ts";
import { addResumeFlag } from "../../runs/plan/resume-messages.ts";
import { printRolesPlan } from "../../runs/plan/roles-plan.ts";
import { waitsByDefault } from "../../runs/questions.ts";
import { Reporter } from "../../runs/reporter.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import { ownFileTestOf } from "../../task/own-files.ts";
import { normalizeResumeFlags, type ResumeFlags } from "../../task/resume-flag.ts";
import { sweepWithArray, withSlurmFlag } from "../../task/slurm-script.ts";
import { taskFlagsOf } from "../../task/task-flags.ts";
import { type TaskCommandLineFlags, taskFromCommandLine } from "../../task/typed-task.ts";
import { describeSweep, rerunWithoutSweepError } from "./sweep-messages.ts";

interface Flags extends TaskCommandLineFlags, ResumeFlags {
  readonly wait?: boolean | undefined;
  readonly metric?: string | undefined;
  readonly to?: string | undefined;
  readonly rerun?: boolean | undefined;
}

/** `dekuper plan FILE` and `dekuper run FILE --dry-run`: shows the offers and the cost without ordering anything. */
export const plan: Handler<Flags> = async (context, args, flags) => {
  const wanted = await taskFromCommandLine(context, args, flags);
  const session = await context.session();
  const swept = sweepWithArray(wanted.array, { ...taskFlagsOf(context), ...flags });
  const values = wanted.commands ? { commands: wanted.commands, isSplit: true } : swept;
  const trials = values && trialsOf(values);
  const { resume, earlier, previous, wait } = { ...flags, ...normalizeResumeFlags(flags) };
  const options = await taskOptionsOf(context, wanted, { isLaunch: false });
  context.progress.step("reading the task and its inputs");
  // Validate `--metric` here too, so that the plan fails if the real sweep would.
  if (trials && flags.metric !== undefined) goalOf(flags.metric);
  if (flags.rerun && !trials) throw rerunWithoutSweepError();
  const proposal = await session.dekuper.plan(wanted.path, {
    ...options,
    resume,
    earlier,
    previous,
    wait,
    waitIfBusy: waitsByDefault(context, session),
    sweep: values,
    to: flags.to,
    rerun: flags.rerun,
    onlyFailed: flags.onlyFailed,
    isOwnFile: trials && (await ownFileTestOf(context, wanted.path, options.file, flags.commands)),
    signal: context.signal,
    onEvent: new Reporter(context).show,
  });
  const { task, warm, namesakes = [] } = proposal;
  const problem = renderErrorForCaller(context.out.caller, proposal.problem);
  context.progress.clear();
  if (context.out.json) printPlanSummary(context.out, proposal);
  return {
    json: {
      ...offersJson(proposal),
      ...planSummaryJson(context.out.caller, task, proposal),
      ...(trials && { trials: trials.map(maskTrialValues), sweep: proposal.sweep }),
      running: namesakes.map(({ taskId }) => taskId),
      problem: problem?.toJSON() ?? null,
    },
    exitCode:
      (proposal.roles ? !proposal.price : proposal.offers.length === 0) && proposal.trials > 0 ? 1 : 0,
    print: (out) => {
      if (proposal.roles) printRolesPlan(out, proposal);
      else if (proposal.trials > 0) printPlan(out, proposal, wanted.saved ?? wanted.again);
      if (trials && proposal.trials > 0) out.line();
      for (const words of trials ? describeSweep(proposal, out.caller) : []) out.paragraph(words);
      const others = namesakes.filter(({ id }) => id !== warm?.run.id);
      if (others.length > 0) out.warningParagraph("\nStill running under this name:");
      for (const run of others) out.paragraph(describeActiveRun(session, run));
      const command = withOptions(
        wanted.saved ?? withSlurmFlag(wanted.again, args, task.warnings),
        flags.rerun ? "--rerun" : flags.onlyFailed ? "--only-failed" : "",
      );
      if (problem === undefined) return out.next(resume ? addResumeFlag(command, resume, flags) : command);
      out.line();
      out.paragraph(`${out.paint(["red", "bold"], "error:")} ${problem.message}`);
      out.paragraph(`${out.paint("cyan", "hint:")}  ${problem.hint}`);
    },
  };
};
