/** Gathers what `run`, `attach`, `show` and `stop` say about a run that has ended: its error, the cause, and what to do next. */
import { existsSync, realpathSync } from "node:fs";
import { relative } from "node:path";
import type { EndKind, RunOverview } from "@dekuper/client";
import type { LastError } from "@dekuper/client/internal/progress";
import { findRunThatWrote, isConcealed } from "@dekuper/client/internal/runs";
import type { RunRecord } from "@dekuper/client/internal/storage";
import { projectFiles } from "@dekuper/client/node";
import { findPackageRemedy } from "@dekuper/project/packages";
import { mapFlag } from "../../base/command-line.ts";
import { shellQuote } from "../../base/invocation.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Session } from "../../context/session.ts";
import type { NextStep } from "../../output/terminal.ts";
import { displayPath, shortRunId } from "../../runs/find-run.ts";
import { addResumeFlag } from "../../runs/plan/resume-messages.ts";
import { runSecondsOf } from "../../runs/run-view.ts";
import { type RenderedAdvice, type Rerun, renderAdvice } from "./advice.ts";
import { remedyForFailedResume } from "./failed-resume.ts";
import { nextStepsOf } from "./next-steps.ts";
import type { Failure } from "./remedies/failure.ts";
import { findRemedy } from "./remedies/remedy.ts";

/** A command that fails sooner, without a checkpoint or a step, has probably saved only its settings and logs. */
const WORTH_RESUMING_SECONDS = 300;
const MAX_ERROR_LENGTH = 280;

export interface Explanation {
  readonly error?: string | undefined;
  readonly advice?: RenderedAdvice | undefined;
  /** Empty if there is nothing to repeat, or if another machine launched the run. */
  readonly steps: readonly NextStep[];
}

interface End {
  readonly kind: EndKind | undefined;
  readonly canResume: boolean;
  /** The command that started the run, if this process did. */
  readonly again?: string | undefined;
}

export async function explainEnd(context: CommandContext, run: RunOverview, end: End): Promise<Explanation> {
  const session = await context.session();
  const { token } = session;
  // Nobody may have seen the end of a run that can be resumed.
  const { kind = end.canResume ? "silent" : undefined } = end;
  const { record, name, extendedSeconds, ratePerHour } = run;
  const reader = session.dekuper.read(run, context.signal);
  const lastError = kind === "failed" ? await reader.lastError({ isLocalOnly: true }) : undefined;
  const error = lastError && describeError(lastError);
  if (kind === undefined || record?.run === undefined || run.allowance !== undefined)
    return { error, steps: [] };

  const { spec } = record.run;
  const rerun = rerunOf(context, record, end.again);
  const remedy = await findRemedy({
    ...rerun,
    ...lookupsFor(session, record, rerun),
    spec,
    token,
    isLab: session.market.network.lab !== undefined,
    shell: context.env,
    advice: await reader.advice(kind, { isLocalOnly: true }),
    error: lastError,
    incidents: ["failed", "succeeded", "incomplete"].includes(kind) ? (record.end?.incidents ?? []) : [],
  });
  const resumeRemedy =
    remedy || record.trial ? undefined : await remedyForFailedResume(context, run, rerun.again);
  const isKept = run.warmUntil !== undefined;
  // `predict` and `export` have no `--keep`.
  const isFollowUp = /^dekuper (predict|export) /.test(rerun.again);
  const isKeepable =
    !isFollowUp && (record.controller ?? record.trial ?? spec.checkpoints ?? spec.providers) === undefined;
  const resume =
    end.canResume && (kind !== "failed" || hasProgressed(run))
      ? await resumeCommandOf(session, run, rerun)
      : undefined;
  // A kept machine still has the files, whereas `--resume` takes a new one.
  const staysOnMachine = isKept && kind === "failed" && remedy?.setting === undefined;
  const steps = nextStepsOf(
    {
      ...rerun,
      ...{ name, spec, token, extendedSeconds, ratePerHour },
      // Going back to another save is the cure, as resuming is after a stop.
      kind: resumeRemedy ? "stopped" : kind,
      resume: resumeRemedy?.command ?? (staysOnMachine ? undefined : resume),
      machine: isKept ? "kept" : isKeepable ? "keepable" : "unkeepable",
      // The command repeats the budget as it was submitted, before any extension raised it.
      budget: record.task?.budget && !record.controller ? BigInt(record.task.budget) : undefined,
    },
    remedy,
  );
  if (staysOnMachine && resume !== undefined && resumeRemedy === undefined) steps.push(resume);
  if (steps.length > 0 && rerun.folder !== realpathSync(".")) steps.unshift(`cd ${shellQuote(rerun.folder)}`);
  return { error, advice: remedy ? renderAdvice(remedy, rerun) : resumeRemedy?.advice, steps };
}

function describeError({ message, isRecognized }: LastError): string {
  const text = message.length > MAX_ERROR_LENGTH ? `${message.slice(0, MAX_ERROR_LENGTH)}…` : message;
  return isRecognized ? text : `The log ends with: ${text}`;
}

function rerunOf({ out }: CommandContext, record: RunRecord, typed: string | undefined): Rerun {
  const { file: path, again, startedIn } = record.origin;
  // Release 0.1.0 did not store the task file's path.
  const bare = `dekuper run ${path === undefined ? "FILE" : shellQuote(displayPath(path))}`;
  return {
    again: typed ?? (again === undefined ? bare : withRecordedValues(again, record)),
    folder: (typed === undefined && again && startedIn) || realpathSync("."),
    file: path !== undefined && existsSync(path) ? displayPath(path) : undefined,
    isPython: out.caller.isPython,
    record,
  };
}

/** A recorded command has only the names of its `--env` flags. The values that are no secrets are in the run's spec. */
function withRecordedValues(again: string, { run }: RunRecord): string {
  return mapFlag(again, "--env", (name) => {
    const value = run?.spec.env[name];
    return value === undefined || isConcealed([value]) ? name : shellQuote(`${name}=${value}`);
  });
}

/** Advice is optional, so a lookup that fails must not hide a result that has been paid for. */
function lookupsFor(
  { market, dekuper }: Session,
  record: RunRecord,
  { folder }: Rerun,
): Pick<Failure, "machines" | "findPackage" | "findWriter"> {
  const { root } = record.origin;
  return {
    machines: async () =>
      (await market.allNodes().catch(() => [])).flatMap(
        ({ offer, isRetired }) => (!isRetired && offer?.machines) || [],
      ),
    findWriter: (path) => findRunThatWrote(dekuper.account, record, path).catch(() => undefined),
    findPackage: async (lack) => {
      const project =
        root === undefined ? undefined : { files: projectFiles(root), folder: relative(root, folder) };
      const found = await findPackageRemedy(lack, project).catch(() => undefined);
      return found?.flag === "apt" && market.network.light ? undefined : found;
    },
  };
}

function hasProgressed(run: RunOverview): boolean {
  const { saved, end, resumes } = run.record ?? {};
  return (
    saved?.hasCheckpoint === true ||
    (end?.reached?.step ?? resumes) !== undefined ||
    runSecondsOf(run, Date.now() / 1000) >= WORTH_RESUMING_SECONDS
  );
}

/** Names the run to resume, unless it is the newest of its name. */
async function resumeCommandOf(
  { dekuper }: Session,
  run: RunOverview,
  { again, record }: Rerun,
): Promise<string> {
  // Each trial resumes from its own save.
  if (run.sweep !== undefined) return addResumeFlag(again);
  const isNamesake = ({ name, origin }: Pick<RunRecord, "name" | "origin">): boolean =>
    name === run.name && origin.project === record.origin.project;
  const recent = await dekuper.account.recent((heads) =>
    heads.filter((head) => head.taskId && isNamesake(head)).slice(0, 1),
  );
  const newest = recent.find((other) => other.run && isNamesake(other));
  return addResumeFlag(again, newest?.id === run.record?.id || shortRunId(run));
}
