import type { Proposal } from "@dekuper/client";
import { describeInheritance, formatPathList } from "@dekuper/client/internal/runs";
import { type Message, msg, option } from "@dekuper/protocol";
import { formatBytes, formatSeconds, plural } from "../../output/format.ts";
import type { ResumeFlags } from "../../task/resume-flag.ts";
import { shortRunId } from "../find-run.ts";

/** The maximum number of changed inputs that the plan lists. The `--json` output includes all of them. */
const MAX_LISTED_CHANGED_INPUTS = 20;
/** The maximum number of replaced files that the plan lists. It is so high that only a whole data set exceeds it. */
const MAX_LISTED_REPLACED_FILES = 200;

/**
 * Returns the plan's lines about what a run resumes from, and which files have changed since. Of several trials, each has
 * its own save, so the sweep's lines say which ones resume.
 */
export function resumeFields({
  resume: facts,
  trials = 1,
  task,
}: Partial<Pick<Proposal, "resume" | "trials" | "task">>): (readonly [string, string])[] {
  if (facts === undefined || trials > 1) return [];
  const { from, savedAt, checkpointFiles, files, bytes, changedInputs, replacedFiles = [], notes } = facts;
  const what = [
    checkpointFiles > 0 && "the checkpoint",
    (files > 0 || !checkpointFiles) && plural(files, "saved file"),
  ]
    .filter(Boolean)
    .join(" and ");
  const age =
    savedAt === undefined
      ? ""
      : `, saved ${formatSeconds(Math.max(1, Math.round(Date.now() / 1000 - savedAt)))} ago`;
  const start =
    from === null
      ? "from the beginning"
      : `from ${what} of run ${from.slice(0, 10)} (${formatBytes(bytes)})${age}`;
  const replaced = `the saved ${formatPathList(replacedFiles, MAX_LISTED_REPLACED_FILES)}`;
  // A checkpoint or `onRestart` shows that the script was written to resume. Any script leaves files behind.
  const mayStartOver = from !== null && checkpointFiles === 0 && task?.spec.restartCommand === undefined;
  const caveat = mayStartOver ? ["Unless the command loads them itself, it starts over."] : [];
  return [
    ["resume", [start, ...caveat, ...notes].join("\n")],
    ...(changedInputs.length > 0
      ? [["changed", formatPathList(changedInputs, MAX_LISTED_CHANGED_INPUTS)] as const]
      : []),
    ...(replacedFiles.length > 0 ? [["replaces", replaced] as const] : []),
  ];
}

/** Returns the plan's line about the run that the task follows. */
export function afterFields({ task }: Pick<Proposal, "task">): (readonly [string, string])[] {
  const text = describeInheritance(task);
  return text === undefined ? [] : [["after", text]];
}

/** Returns a hint about `--resume` if the run starts from scratch although an earlier run has saved work. */
export const describeResumableWork = ({ unused }: Pick<Proposal, "unused">): Message | undefined =>
  unused &&
  msg`This starts from the beginning. With ${option("resume")} it continues from what run ${shortRunId(unused)} has saved.`;

/** Adds --resume to a `dekuper run` command line, before the arguments of a script. */
export const addResumeFlag = (
  command: string,
  from: boolean | string = true,
  { earlier, previous }: ResumeFlags = {},
): string =>
  command.replace(
    /^dekuper (?:run|tune)( (?!--)('[^']*'|\\.|[^\s'\\])+)?/,
    (start) =>
      `${start} --resume${from === true ? "" : ` ${from}`}${earlier ? " --earlier" : ""}${previous ? " --previous" : ""}`,
  );
