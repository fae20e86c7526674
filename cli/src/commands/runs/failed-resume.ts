/** The advice for a run whose command failed as soon as it started with saved files, where `--resume` would fail again. */
import type { RunOverview } from "@dekuper/client";
import { findPreviousWork, hasFailedToResume } from "@dekuper/client/internal/runs";
import { isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import { shortRunId } from "../../runs/find-run.ts";
import { addResumeFlag } from "../../runs/plan/resume-messages.ts";
import type { RenderedAdvice } from "./advice.ts";

export interface ResumeRemedy {
  readonly advice: RenderedAdvice;
  /** Resumes from the previous save if the newest may be damaged, or starts from the beginning if there is none. */
  readonly command: string;
}

/** Returns undefined for any other end. `again` is the command that runs the task from the beginning. */
export async function remedyForFailedResume(
  context: CommandContext,
  run: RunOverview,
  again: string,
): Promise<ResumeRemedy | undefined> {
  const { account } = await context.dekuper();
  const { resumes, terms } = run.record ?? {};
  const newest = terms?.isPrevious && resumes ? await account.host.store.load(resumes) : undefined;
  const newestId = shortRunId(newest ? await account.overview(newest) : run);
  const { isPython } = context.out.caller;
  const resumeOf = (id: string): string => (isPython ? `resume="${id}"` : `--resume ${id}`);
  const causeWith = (finding: string): string =>
    `The command failed right after it started with saved files. ${finding} ` +
    `If the error is in your code, fix it and use \`${resumeOf(newestId)}\`.`;
  const deleted = (run.record?.end?.incidents ?? []).flatMap(
    (one) => (one.kind === "not-run" && one.reason === "deleted-input" && one.path) || [],
  );
  if (deleted.length > 0)
    return {
      advice: {
        cause: `The command needs ${new Intl.ListFormat("en").format(new Set(deleted))}, which it had deleted or moved before its restart. Its save is not the cause.`,
        change: "make the command skip that step if the file is gone, or move the step into `setup`",
        setting: null,
      },
      command: addResumeFlag(again, newestId),
    };
  const goBack = (id: string, finding: string): ResumeRemedy => ({
    advice: {
      cause: causeWith(finding),
      change: `give \`${resumeOf(id)}${isPython ? ", previous=True" : " --previous"}\``,
      setting: null,
    },
    command: addResumeFlag(again, id, { previous: true }),
  });
  try {
    if (!(await hasFailedToResume(account, run, context.signal))) return undefined;
    const found = await findPreviousWork(account, run, context.signal);
    if (found)
      return goBack(shortRunId(found.from), "Its last save may be damaged, but there is one before it.");
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    return goBack(shortRunId(run), `The search for an older save failed: ${error.message}`);
  }
  const cause = causeWith("Its last save may be damaged, and no older one was found.");
  return { advice: { cause, change: "start from the beginning", setting: null }, command: again };
}
