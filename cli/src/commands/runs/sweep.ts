import { join } from "node:path";
import type { RunHandle } from "@dekuper/client";
import { goalOf, maskTrialValues, trialsOf } from "@dekuper/client/internal/tasks";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { plural } from "../../output/format.ts";
import { detach, superviseInForeground } from "../../runs/background.ts";
import { displayPath } from "../../runs/find-run.ts";
import { launchWithManagedOffer, stayOnNoticeOf } from "../../runs/going-home.ts";
import { planSummaryJson } from "../../runs/plan/briefing.ts";
import { explainRunExistsError, launchPrompts } from "../../runs/questions.ts";
import { Reporter } from "../../runs/reporter.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import { ownFileTestOf } from "../../task/own-files.ts";
import type { ResumeFlags } from "../../task/resume-flag.ts";
import type { ResolvedTask } from "../../task/task-flags.ts";
import { followTrials } from "./sweep-follow.ts";
import { describeEarlierTrials, describeSweep } from "./sweep-messages.ts";

interface SweepFlags
  extends ResumeFlags,
    Readonly<
      Partial<
        Record<"detach" | "stopOnExit" | "replace" | "new" | "rerun" | "onlyFailed", boolean | undefined>
      >
    > {
  readonly sweep: readonly string[];
  readonly to?: string | undefined;
  readonly keep?: string | undefined;
  readonly metric?: string | undefined;
  readonly maxParallel?: string | undefined;
  readonly commands?: string | undefined;
}

/**
 * Runs a task once for each combination of values, with as many trials in parallel as providers have capacity for, and
 * compares their metrics. Calls `save` once the trials are submitted.
 */
export async function sweep(
  context: CommandContext,
  wanted: ResolvedTask & { readonly again: string },
  save: () => Promise<void>,
  flags: SweepFlags,
): Promise<CommandResult> {
  if (flags.keep !== undefined)
    throw new DekuperError("USAGE", "--keep goes with one run, and not with --sweep.");
  if (flags.metric !== undefined) goalOf(flags.metric);
  const session = await context.session();
  const reporter = new Reporter(context);
  const swept = wanted.commands ? { commands: wanted.commands, isSplit: true } : flags.sweep;
  const values = trialsOf(swept).map(maskTrialValues);
  let isSubmitted = false;
  const taskOptions = await taskOptionsOf(context, wanted);
  const options = {
    ...launchPrompts(context, session, flags, reporter, (proposal) =>
      describeSweep(proposal, context.out.caller),
    ),
    ...taskOptions,
    to: flags.to,
    resume: flags.resume,
    earlier: flags.earlier,
    previous: flags.previous,
    rerun: flags.rerun,
    onlyFailed: flags.onlyFailed,
    isOwnFile: await ownFileTestOf(context, wanted.path, taskOptions.file, flags.commands),
    maxParallel: flags.maxParallel === undefined ? wanted.array?.maxParallel : Number(flags.maxParallel),
    onEvent: (event: Parameters<Reporter["show"]>[0]) => (isSubmitted ? undefined : reporter.show(event)),
  };
  const runs = await launchWithManagedOffer(context, flags.detach, options, (chosen) =>
    session.dekuper.sweep(wanted.path, swept, chosen),
  ).catch((error: unknown) => Promise.reject(explainRunExistsError(session, error)));
  isSubmitted = true;
  const first = runs.find(({ admission }) => admission.isNew) ?? (runs[0] as RunHandle);
  const { task, proposal, sweep: plan } = first.admission;
  const told = {
    ...(task && planSummaryJson(context.out.caller, task, proposal)),
    sweep: plan,
  };
  // With nothing to launch, there was no plan to confirm.
  if (plan !== undefined && proposal === undefined && !context.out.isQuiet) {
    context.progress.clear();
    for (const line of describeEarlierTrials(plan, context.out.caller)) context.out.tell(line);
  }
  const { name, trial } = await first.local();
  const sweepName = trial?.sweep ?? name;
  return superviseInForeground(
    context,
    { runs, name: async () => sweepName, stopsOnExit: flags.stopOnExit, detaches: flags.detach },
    async (onFollowing) => {
      await save();
      if (proposal?.controller) await first.start();
      if (flags.detach) return detachTrials(context, runs, sweepName, flags.metric, told);
      onFollowing();
      return followTrials(context, runs, flags.metric, { told, values, again: wanted.again });
    },
  );
}

/** Hands several runs to one background supervisor. `name` identifies them in the suggested commands. */
export async function detachTrials(
  context: CommandContext,
  runs: readonly RunHandle[],
  name: string,
  metric: string | undefined,
  told?: object,
): Promise<CommandResult> {
  const { pid, logFile } = await detach(context, runs);
  const known = await Promise.all(runs.map((run) => run.local()));
  const trials = known.map(({ id, name, launched, trial, folder }) => ({
    name,
    taskId: launched?.taskId ?? id,
    id: launched?.taskId ?? id,
    values: trial?.values ?? {},
    folder,
  }));
  const waiting = runs.find((_, at) => pid !== undefined && !known[at]?.launched && !known[at]?.isFinished);
  const notice = waiting && (await stayOnNoticeOf(context, waiting));
  return {
    json: { name, trials, pid: pid ?? null, log: logFile ?? null, ...told },
    print: (out) => {
      const isManaged = known.every(({ control }) => control !== "local");
      const folder =
        known[0]?.trial &&
        known[0].folder &&
        ` Their results will be in ${displayPath(join(known[0].folder, ".."))}.`;
      const where = isManaged
        ? "under a controller, so this machine can be off."
        : `in the background.${folder ?? ""}`;
      out.paragraph(`${name}: ${plural(runs.length, "run")} ${where}`);
      if (notice !== undefined && !isManaged) out.warningParagraph(notice);
      const flag = metric === undefined ? "" : ` --metric ${shellQuote(metric)}`;
      out.next(
        name.includes(" ") ? "dekuper list" : `dekuper show ${name}${flag}`,
        `dekuper attach ${name}${flag}`,
        `dekuper stop ${name}`,
      );
    },
  };
}
