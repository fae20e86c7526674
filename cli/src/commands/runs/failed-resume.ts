/** The advice for a run whose command failed as soon as it started with saved files, where `--resume` would fail again. */
import type { RunOverview } from "@dekuper/client";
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
  const failed = await (await context.dekuper()).read(run, context.signal).failedResume();
  if (failed === undefined) return undefined;
  const newestId = shortRunId(failed.newest);
  const { isPython } = context.out.caller;
  const resumeOf = (id: string): string => (isPython ? `resume="${id}"` : `--resume ${id}`);
  const causeWith = (finding: string): string =>
    `The command failed right after it started with saved files. ${finding} ` +
    `If the error is in your code, fix it and use \`${resumeOf(newestId)}\`.`;
  if (failed.kind === "deleted-inputs")
    return {
      advice: {
        cause: `The command needs ${new Intl.ListFormat("en").format(failed.paths)}, which it had deleted or moved before its restart. Its save is not the cause.`,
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
  if (failed.kind === "previous-save")
    return goBack(shortRunId(failed.from), "Its last save may be damaged, but there is one before it.");
  if (failed.kind === "search-failed")
    return goBack(shortRunId(run), `The search for an older save failed: ${failed.error.message}`);
  const cause = causeWith("Its last save may be damaged, and no older one was found.");
  return { advice: { cause, change: "start from the beginning", setting: null }, command: again };
}
