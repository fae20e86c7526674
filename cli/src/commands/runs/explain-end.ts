/** Gathers what `run`, `attach`, `show` and `stop` say about a run that has ended: its error, the cause, and what to do next. */

import { existsSync, realpathSync } from "node:fs";
import { relative } from "node:path";
import type { EndKind, RunOverview } from "@dekuper/client";
import type { LastError } from "@dekuper/client/internal/progress";
import { type Failure, findRemedy } from "@dekuper/client/internal/remedies";
import { isConcealed, type LocalRun } from "@dekuper/client/internal/runs";
import { projectFiles } from "@dekuper/client/node";
import { localCluesIn } from "@dekuper/client/node/internal/remedies";
import { findPackageRemedy } from "@dekuper/project/packages";
import { isBeforeDivergence, shellQuote } from "@dekuper/protocol";
import { hasFlag, mapFlag, plainCommandOf } from "../../base/command-line.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Session } from "../../context/session.ts";
import type { NextStep } from "../../output/terminal.ts";
import { displayPath, shortRunId } from "../../runs/find-run.ts";
import { addResumeFlag } from "../../runs/plan/resume-messages.ts";
import { runSecondsOf } from "../../runs/run-view.ts";
import { REMEDY_SETTINGS, type RenderedAdvice, type Rerun, renderAdvice } from "./advice.ts";
import { remedyForFailedResume } from "./failed-resume.ts";
import { nextStepsOf } from "./next-steps.ts";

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
  const { local, name, extendedSeconds, ratePerHour } = run;
  const reader = session.dekuper.read(run, context.signal);
  const lastError = kind === "failed" ? await reader.lastError({ isLocalOnly: true }) : undefined;
  const error = lastError && describeError(lastError);
  // `dekuper run` opens no shell or notebook again.
  if (
    kind === undefined ||
    kind === "unattended" ||
    local?.launched === undefined ||
    run.allowance !== undefined
  )
    return { error, steps: [] };

  const { spec } = local.launched;
  const rerun = rerunOf(context, local, end.again);
  const remedy = await findRemedy({
    ...typedFactsOf(rerun),
    ...lookupsFor(context, session, run, local, rerun),
    reusedMachine: local.launched.round === undefined ? undefined : local.launched.taskId,
    kind,
    spec,
    token,
    isLab: session.market.network.lab !== undefined,
    advice: await reader.advice(kind, { isLocalOnly: true }),
    error: lastError,
    incidents: run.end?.incidents ?? [],
  });
  const resumeRemedy =
    remedy || local.trial ? undefined : await remedyForFailedResume(context, run, rerun.again);
  const isKept = run.warmUntil !== undefined;
  // `predict` and `export` have no `--keep`.
  const isFollowUp = /^dekuper (predict|export) /.test(rerun.again);
  const isKeepable =
    !isFollowUp && (run.controller ?? local.trial ?? spec.checkpoints ?? spec.providers) === undefined;
  // Any other save of a diverged run has the NaN in its weights.
  const isSound = kind !== "diverged" || isBeforeDivergence(await reader.status().catch(() => undefined));
  const resume =
    end.canResume && isSound && (kind !== "failed" || hasProgressed(run))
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
      budget: run.controller ? undefined : local.submitted?.budget,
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

export function rerunOf({ out }: CommandContext, local: LocalRun, typed: string | undefined): Rerun {
  const { file: path, again, startedIn, project } = local.origin;
  // Some stored runs lack both the command line and the task file's path.
  const bare = `dekuper run ${path === undefined ? "FILE" : shellQuote(displayPath(path))}`;
  return {
    again: typed ?? (again === undefined ? bare : withRecordedValues(again, local)),
    folder: (typed === undefined && again && startedIn) || realpathSync("."),
    file: path !== undefined && existsSync(path) ? displayPath(path) : undefined,
    isPython: out.caller.isPython,
    project,
  };
}

/** A recorded command has only the names of its `--env` flags. The values that are no secrets are in the run's spec. */
function withRecordedValues(again: string, { launched }: LocalRun): string {
  return mapFlag(again, "--env", (name) => {
    const value = launched?.spec.env[name];
    return value === undefined || isConcealed([value]) ? name : shellQuote(`${name}=${value}`);
  });
}

/** Returns what the run's command line tells a search for a remedy. */
export const typedFactsOf = ({
  again,
  file,
  isPython,
}: Rerun): Pick<Failure, "file" | "setupFlags" | "typedCommand" | "hadSetting"> => ({
  file,
  setupFlags: ["--with", "--extra", "--apt", "--setup"].filter((flag) => hasFlag(again, flag)),
  typedCommand: isPython ? undefined : plainCommandOf(again).join(" "),
  hadSetting: ({ name, value }) => hasFlag(again, REMEDY_SETTINGS[name].flag, value),
});

/** Advice is optional, so a lookup that fails must not hide a result that has been paid for. */
function lookupsFor(
  { env }: CommandContext,
  { market, dekuper }: Session,
  run: RunOverview,
  { origin, submitted, resumes }: LocalRun,
  { folder }: Rerun,
): Pick<Failure, "machines" | "findPackage" | "clues"> {
  const { root } = origin;
  return {
    machines: async () =>
      (await market.allNodes().catch(() => [])).flatMap(
        ({ offer, isRetired }) => (!isRetired && offer?.machines) || [],
      ),
    clues: localCluesIn({
      ...{ folder, origin, shell: env },
      excludedPaths: submitted?.excludedPaths ?? [],
      hasTrained: (resumes ?? run.end?.reached?.step) !== undefined,
      findWriter: (path) =>
        dekuper
          .read(run)
          .findWriter(path)
          .catch(() => undefined),
    }),
    findPackage: async (lack) => {
      const project =
        root === undefined ? undefined : { files: projectFiles(root), folder: relative(root, folder) };
      const found = await findPackageRemedy(lack, project).catch(() => undefined);
      return found?.flag === "apt" && market.network.light ? undefined : found;
    },
  };
}

function hasProgressed(run: RunOverview): boolean {
  const { hasCheckpoint, end, resumes } = run.local ?? {};
  return (
    hasCheckpoint === true ||
    (end?.reached?.step ?? resumes) !== undefined ||
    runSecondsOf(run, Date.now() / 1000) >= WORTH_RESUMING_SECONDS
  );
}

/** Names the run to resume, unless it is the newest of its name. */
async function resumeCommandOf(
  { dekuper }: Session,
  run: RunOverview,
  { again, project }: Rerun,
): Promise<string> {
  // Each trial resumes from its own save.
  if (run.sweep !== undefined) return addResumeFlag(again);
  const newest = await dekuper.local.newestOrdered(run.name, project);
  return addResumeFlag(again, newest?.id === run.local?.id || shortRunId(run));
}
