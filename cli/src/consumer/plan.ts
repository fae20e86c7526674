import { trialsOf } from "@dekuper/client";
import type { Handler } from "../run.ts";
import { Briefing, briefingJson } from "../running/briefing.ts";
import { askProviders, problemOf, readTask } from "../running/find-offers.ts";
import { keptPlanWords, keptUntilOf } from "../running/kept-machine.ts";
import { runLine, runningUnder } from "../running/namesakes.ts";
import { offersJson } from "../running/offers.ts";
import { lastRunOf } from "../running/project.ts";
import { resumedTask } from "../running/resume.ts";
import { unusedWorkWords, withResume } from "../running/resume-offer.ts";
import { findTask, runCommand, type ScriptOptions } from "./script.ts";
import { sweepWords } from "./sweep-words.ts";

/** `dekuper plan FILE`, and `dekuper run FILE --dry-run`. It writes no file and hires no provider. */
export const plan: Handler<ScriptOptions & { readonly resume?: boolean | undefined }> = async (
  context,
  args,
  options,
) => {
  const session = await context.session();
  const { path, file } = await findTask(args, options, session.market);
  const read = await readTask(context, path, { file });
  const { name } = read.spec;
  const { task, resume } = options.resume
    ? await resumedTask(context, { path, file, earlier: await lastRunOf(session, path, name) })
    : { task: read, resume: undefined };
  const [offered, running] = await Promise.all([askProviders(context, task), runningUnder(session, name)]);
  const trials = options.sweep && trialsOf(options.sweep);
  const found = trials ? { ...offered, trials: trials.length } : offered;
  const kept = options.resume || trials ? undefined : await keptPlanWords(session, task, path);
  const problem = kept === undefined ? problemOf(found) : undefined;
  const unused = options.resume ? undefined : await unusedWorkWords(session, path, name);
  const briefing = new Briefing(context);
  if (context.out.json) briefing.brief(found, resume);
  return {
    json: {
      ...offersJson(found),
      ...briefingJson(task, found, resume),
      ...(trials && { trials }),
      running: running.map(({ run }) => run.taskId),
      problem: problem?.toJSON() ?? null,
    },
    exitCode: found.offers.length === 0 && kept === undefined ? 1 : 0,
    print: (out) => {
      briefing.plan(found, resume);
      for (const words of trials?.[0] ? sweepWords(found, trials[0]) : []) out.paragraph(`\n${words}`);
      if (kept !== undefined) out.paragraph(`\n${kept}`, "cyan");
      const others = running.filter(({ run }) => kept === undefined || !keptUntilOf(session, run.taskId));
      if (others.length > 0) out.paragraph("\nStill running under this name:", "yellow");
      for (const { run, record } of others) out.paragraph(runLine(session, run, record !== undefined));
      if (unused !== undefined) out.paragraph(`\n${unused}`, "yellow");
      const command = runCommand(args, options);
      if (problem === undefined) return out.next(options.resume ? withResume(command) : command);
      out.line();
      out.paragraph(problem.message, "yellow");
      out.paragraph(problem.hint);
    },
  };
};
