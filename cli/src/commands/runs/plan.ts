import { goalOf, maskTrialValues, taskOfTrial, trialsOf } from "@dekuper/client/internal";
import { readTaskFile } from "@dekuper/client/node";
import type { Handler } from "../../context/handler.ts";
import { renderErrorForCaller } from "../../output/caller-messages.ts";
import { describeActiveRun } from "../../runs/find-run.ts";
import { planSummaryJson, printPlanSummary } from "../../runs/plan/briefing.ts";
import { offersJson } from "../../runs/plan/offers.ts";
import { printPlan } from "../../runs/plan/print-plan.ts";
import { addResumeFlag } from "../../runs/plan/resume-messages.ts";
import { Reporter } from "../../runs/reporter.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import { normalizeResumeFlags, type ResumeFlags } from "../../task/resume-flag.ts";
import { sweepWithArray, withSlurmFlag } from "../../task/slurm-script.ts";
import { taskFlagsOf } from "../../task/task-flags.ts";
import { type TaskCommandLineFlags, taskFromCommandLine } from "../../task/typed-task.ts";
import { describeSweep } from "./sweep-messages.ts";

interface Flags extends TaskCommandLineFlags, ResumeFlags {
  readonly wait?: boolean | undefined;
  readonly metric?: string | undefined;
}

/** `dekuper plan FILE` and `dekuper run FILE --dry-run`: shows the offers and the cost without ordering anything. */
export const plan: Handler<Flags> = async (context, args, flags) => {
  const wanted = await taskFromCommandLine(context, args, flags);
  const session = await context.session();
  const values = sweepWithArray(wanted.array, { ...taskFlagsOf(context), ...flags });
  const trials = values && trialsOf(values);
  const { resume, earlier, previous, wait } = { ...flags, ...normalizeResumeFlags(flags) };
  const options = await taskOptionsOf(context, wanted, { isLaunch: false });
  context.progress.step("reading the task and its inputs");
  // Validate `--metric` here too, so that the plan fails if the real sweep would.
  if (trials && flags.metric !== undefined) goalOf(flags.metric);
  const file = trials && (options.file ?? (await readTaskFile(wanted.path)));
  const first = file && taskOfTrial(file, 1, trials[0] ?? {});
  const swept = file && first && { file: { ...file, env: first.env ?? {}, swept: first.swept ?? [] } };
  const proposal = await session.dekuper.plan(wanted.path, {
    ...options,
    ...swept,
    resume,
    earlier,
    previous,
    wait,
    trials: trials?.length,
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
      ...(trials && { trials: trials.map(maskTrialValues) }),
      running: namesakes.map(({ taskId }) => taskId),
      problem: problem?.toJSON() ?? null,
    },
    exitCode: proposal.offers.length === 0 ? 1 : 0,
    print: (out) => {
      printPlan(out, proposal, wanted.again);
      for (const words of trials ? describeSweep(proposal) : []) out.paragraph(`\n${words}`);
      const others = namesakes.filter(({ id }) => id !== warm?.run.id);
      if (others.length > 0) out.warningParagraph("\nStill running under this name:");
      for (const run of others) out.paragraph(describeActiveRun(session, run));
      const command = withSlurmFlag(wanted.again, args, task.warnings);
      if (problem === undefined) return out.next(resume ? addResumeFlag(command, resume, flags) : command);
      out.line();
      out.paragraph(`${out.paint(["red", "bold"], "error:")} ${problem.message}`);
      out.paragraph(`${out.paint("cyan", "hint:")}  ${problem.hint}`);
    },
  };
};
