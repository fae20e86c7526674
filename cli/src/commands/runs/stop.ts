import type { RunGroup, RunHandle, RunOverview } from "@dekuper/client";
import { stopRun } from "@dekuper/client";
import {
  activeNamesakesOf,
  describeIncidents,
  endKindOf,
  endRuleOf,
  groupOf,
  isGroup,
  type LocalRun,
  mayCostMore,
  mayStartMore,
} from "@dekuper/client/internal/runs";
import { DekuperError, endedBecause, isDekuperError, LEAD_SEAT } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { type Session, sessionForConsumer } from "../../context/session.ts";
import { formatMoney, plural } from "../../output/format.ts";
import { FOREGROUND_RETRY_TIMEOUT_MS, withBackgroundRetry } from "../../runs/background.ts";
import { findRunsOrGroups, groupName } from "../../runs/find-group.ts";
import {
  describeActiveRun,
  findRun,
  requireOwnProject,
  runNameOrId,
  shortRunId,
  unambiguousRunName,
} from "../../runs/find-run.ts";
import { groupNameOrId } from "../../runs/member-table.ts";
import { type Explanation, explainEnd } from "./explain-end.ts";

const STATUS_TIMEOUT_MS = 2_000;
const SAVE_CHECK_TIMEOUT_MS = 8_000;
const SIGKILL_EXIT_CODE = 128 + 9;

interface Flags {
  readonly now?: boolean;
  readonly all?: boolean;
}

/** `dekuper stop [RUN...]`: stops runs. The name may be omitted if exactly one run is active. */
export const stop: Handler<Flags> = async (context, texts, flags) => {
  const { now = false, all = false } = flags;
  if (all && texts.length > 0) throw new DekuperError("USAGE", "--all goes without a name.");
  const dekuper = await context.dekuper();
  const targets = await dekuper.account.controllers.allowances
    .deferringRefunds(() => findRunsToStop(context, texts, flags))
    .catch(async (error: unknown) => {
      // If the chain is unreachable, still try to stop the runs that this machine knows.
      const known = isDekuperError(error, "RPC_UNAVAILABLE")
        ? await findUnfinishedRuns(context, texts, all)
        : [];
      await stopAll(context, await runHandlesOf(context, known), { now, patienceMs: 0 });
      throw error;
    });
  const { groups, runs } = targets;
  const stopFound = (members: readonly RunOverview[]): Promise<CommandResult> => {
    // Of a group, it reports the active runs, or else all, to say how they have ended.
    const reported = [...Map.groupBy(members, ({ sweep }) => sweep).values()].flatMap((own) =>
      all || own.some(mayCostMore) ? own.filter(mayCostMore) : own,
    );
    const found = [...new Map([...runs, ...reported].map((run) => [run.id, run])).values()];
    return stopAndReport(context, { ...targets, runs: found }, texts, flags);
  };
  return dekuper.stopGroupsWith(groups, stopFound, context.signal);
};

interface Targets {
  readonly session: Session;
  readonly runs: readonly RunOverview[];
  readonly groups: readonly RunGroup[];
  /** The id of a run whose billing is stopped already. */
  readonly early?: string;
}

async function stopAndReport(
  context: CommandContext,
  { session, runs: found, groups, early }: Targets,
  texts: readonly string[],
  { now = false, all = false }: Flags,
): Promise<CommandResult> {
  const flagged = groups.filter(({ notStarted }) => mayStartMore(notStarted));
  const isOver = (run: RunOverview) =>
    run.id !== early && !mayCostMore(run) && run.state !== "stopped" && run.state !== "running";
  const stopping = found.filter((run) => !isOver(run) && run.id !== early);
  const [first] = found;
  const name = found.length === 1 ? runNameOrId(first as RunOverview) : plural(stopping.length, "run");
  if (stopping.length > 0)
    context.progress.step(now ? `stopping the billing of ${name}` : `ending ${name} and saving the output`);
  const stopEach = async (some: readonly RunOverview[]): Promise<void> => {
    const handles = await Promise.all(some.map((run) => attachOrStopDirectly(context, session, run, now)));
    await stopAll(context, handles.flat(), { now, patienceMs: FOREGROUND_RETRY_TIMEOUT_MS });
  };
  const cancelled = new Set(
    await session.dekuper.stopMany(stopping, endedBecause("requested", "command"), stopEach),
  );
  const runs = found.filter((run) => !cancelled.has(run));
  const listed = await session.dekuper.account.listAll({
    texts: [...runs.map(({ local, taskId }) => local?.id ?? taskId), ...runs.slice(0, 1).map(runNameOrId)],
  });
  const after = await Promise.all(
    runs.map((run) => {
      const latest = listed.find(({ id, local }) => id === run.id || (local && local.id === run.local?.id));
      return now || isOver(run) ? (latest ?? run) : withReportedEnd(context, latest ?? run);
    }),
  );
  context.progress.clear();
  const rotations = await Promise.all(after.map((run) => session.dekuper.read(run).rotationWarnings()));
  for (const warning of new Set(rotations.flat())) context.out.warn(warning);
  const stopped = after.filter((_, at) => !isOver(runs[at] as RunOverview));
  // After `--now`, the commands are still ending.
  const codes = now ? [] : await Promise.all(stopped.map((run) => reportLostSave(context, run)));
  const exitCode = Math.max(0, ...codes);
  const isOne =
    !all && texts.length <= 1 && first !== undefined && first.sweep !== texts[0]?.replace(/.*\//, "");
  if (isOne || (texts.length === 0 && !all))
    return {
      ...(await reportStoppedRun(context, after[0] as RunOverview, listed, isOver(first as RunOverview))),
      exitCode,
    };
  return {
    exitCode,
    json: {
      stopped: [
        ...after,
        ...[...cancelled].map((run) => ({ ...run, state: "left", phase: "ended" }) as const),
      ].map(stoppedRunJson),
    },
    print: (out) => {
      if (runs.length + flagged.length === 0) out.line(describeNothingToStop(listed));
      for (const [at, run] of runs.entries())
        out.paragraph(describeStoppedRun(session, after[at] ?? run, isOver(run)));
      if (cancelled.size > 0)
        out.line(`Cancelled ${plural(cancelled.size, "more run")}, which had cost nothing.`);
      for (const group of flagged) out.line(`The waiting runs of ${groupName(group)} will not start.`);
      const total = after.reduce((sum, { cost }) => sum + cost, 0n);
      if (after.length > 1 && total > 0n) out.line(`Total: ${formatMoney(total, session.token)}`);
      if (all && runs.length > 0 && hasActiveAllowanceRuns(listed))
        out.line("Runs of your allowances keep running.");
      out.next("dekuper list");
    },
  };
}

/** A run may have ended just before the stop, so that its supervisor has yet to record how. */
async function withReportedEnd(context: CommandContext, run: RunOverview): Promise<RunOverview> {
  if (run.end !== undefined || run.leases.length === 0) return run;
  const reader = (await context.dekuper()).read(run, AbortSignal.timeout(STATUS_TIMEOUT_MS));
  const { status } = await reader.details();
  const outcome = status?.result?.statement.outcome;
  if (outcome === undefined || outcome === "Stopped" || outcome === "CutOff") return run;
  const kind = endKindOf(status);
  const { isFailure, label } = endRuleOf(kind);
  return { ...run, end: { kind, isFailure, label, outcome, words: "", at: run.endedAt ?? run.startedAt } };
}

/** Warns if a run has ended in the middle of a save. Returns 1 if it had to be killed there, and otherwise 0. */
async function reportLostSave(context: CommandContext, run: RunOverview): Promise<number> {
  const reader = (await context.dekuper()).read(run, AbortSignal.timeout(SAVE_CHECK_TIMEOUT_MS));
  const { status, warnings } = await reader.details();
  const wasKilled = status?.result?.statement.exitCode === SIGKILL_EXIT_CODE;
  const killed = wasKilled ? (await reader.incidents()).filter(({ kind }) => kind === "save-killed") : [];
  const cut = warnings.flatMap(({ kind, message }) => (kind === "save-cut-short" ? message : []));
  for (const text of [...describeIncidents(killed), ...cut]) context.out.warn(`${runNameOrId(run)}: ${text}`);
  return killed.length > 0 ? 1 : 0;
}

const hasActiveAllowanceRuns = (listed: readonly RunOverview[]): boolean =>
  listed.some(({ isActive, allowance }) => isActive && allowance !== undefined);

const describeNothingToStop = (listed: readonly RunOverview[]): string =>
  hasActiveAllowanceRuns(listed)
    ? "Only runs of your allowances are active. Name those to stop."
    : "Nothing runs.";

function describeStoppedRun({ token }: Session, run: RunOverview, wasOver: boolean): string {
  const cost = run.cost > 0n ? ` It cost ${formatMoney(run.cost, token)}.` : "";
  return `${runNameOrId(run)} ${describeOutcome(run, wasOver)}.${cost}`;
}

/** A run can end by itself while it is billed, or just before the stop reaches it. */
function describeOutcome({ end }: RunOverview, wasOver: boolean): string {
  if (!wasOver && end?.kind === "succeeded") return "has succeeded already";
  const isOwnEnd = end?.outcome !== undefined && end.ended === undefined && end.isFailure;
  return wasOver || isOwnEnd ? "has ended already" : "is stopped";
}

function describeRestOfGroup(member: RunOverview): string {
  const name = groupNameOrId(member);
  const { replica } = member.local?.trial ?? {};
  if (replica === undefined) return `That does not stop the rest of ${name}. \`dekuper stop ${name}\` does.`;
  return replica.seat === LEAD_SEAT
    ? `It was the lead, so the other members of ${name} end too.`
    : `The other members continue without it. \`dekuper stop ${name}\` stops them.`;
}

const stoppedRunJson = ({ taskId, id, name, state, phase, paid, cost }: RunOverview) => ({
  taskId,
  id,
  name,
  state,
  phase,
  paid,
  cost,
});

async function reportStoppedRun(
  context: CommandContext,
  run: RunOverview,
  listed: readonly RunOverview[],
  wasOver: boolean,
): Promise<CommandResult> {
  const session = await context.session();
  const { steps } = context.out.json ? { steps: [] } : await resumeStepsOf(context, run);
  const others = activeNamesakesOf(run, listed);
  const handle = await unambiguousRunName(session, run, listed);
  return {
    json: stoppedRunJson(run),
    print: (out) => {
      out.paragraph(describeStoppedRun(session, run, wasOver));
      if (!wasOver && (run.local?.trial?.replica || (run.local?.trial && !run.local.isOwn)))
        out.paragraph(describeRestOfGroup(run));
      if (others.length > 0) out.warningParagraph("Still running under this name:");
      for (const other of others) out.paragraph(describeActiveRun(session, other));
      out.next(
        ...steps,
        run.state === "left" || run.local?.download === "done"
          ? `dekuper show ${handle}`
          : `dekuper fetch ${handle}`,
      );
    },
  };
}

/** Offers to resume if the run has saved anything. The stop has succeeded, so a silent provider must not delay its report. */
async function resumeStepsOf(context: CommandContext, run: RunOverview): Promise<Explanation> {
  const reader = (await context.dekuper()).read(run, AbortSignal.timeout(STATUS_TIMEOUT_MS));
  const { endKind: kind, canResume } = await reader.details();
  return canResume && kind !== "failed" ? explainEnd(context, run, { kind, canResume }) : { steps: [] };
}

/**
 * Finds the runs to stop. If the search would be slow, `--now` first stops the billing of a locally known run, whose id is
 * returned as `early`.
 */
async function findRunsToStop(
  context: CommandContext,
  texts: readonly string[],
  { now, all }: Flags,
): Promise<Targets> {
  const session = await context.session();
  // With the 0.1.0 contracts, finding a run means scanning event logs, which can take a long time.
  const isSlow = now && texts.length === 1 && (await session.market.revision()) === 1;
  const [known, other] = isSlow
    ? await filterStillBilled(session, await findUnfinishedRuns(context, texts, false))
    : [];
  if (known !== undefined && other === undefined) {
    await stopAll(context, await runHandlesOf(context, [known]), {
      now: true,
      patienceMs: FOREGROUND_RETRY_TIMEOUT_MS,
    });
    context.out.note(`The billing of ${known.name} is stopped.`);
    const run = await findRun(session, known.id);
    return { session, runs: [run], groups: [], early: run.id };
  }
  if (texts.length > 0) {
    const found = await findRunsOrGroups(session, texts);
    return {
      session,
      runs: found.flatMap((one) => (isGroup(one) ? [] : one)),
      groups: found.filter(isGroup),
    };
  }
  const listed = await session.dekuper.account.listAll({});
  const runs = listed.filter((run) => run.allowance === undefined && (all ? mayCostMore(run) : run.isActive));
  if (!all && runs.length === 1) requireOwnProject(session, runs[0] as RunOverview);
  if (all) return { session, runs, groups: await findUnfinishedGroups(session) };
  if (runs.length === 1) return { session, runs, groups: [] };
  if (runs.length === 0)
    throw new DekuperError("USAGE", describeNothingToStop(listed), {
      hint: "`dekuper list` shows your runs.",
    });
  const lines = [`${runs.length} runs are active.`, ...runs.map((run) => `${shortRunId(run)} ${run.name}`)];
  throw new DekuperError("USAGE", lines.join("\n"), { hint: "Name those to stop, or give --all." });
}

/** Returns the account's own groups that have waiting members, on any machine. */
async function findUnfinishedGroups({ dekuper }: Session): Promise<RunGroup[]> {
  const unfinished = (await dekuper.listGroups()).filter(
    (one) => one.waiting > 0 || mayStartMore(one.notStarted),
  );
  if (unfinished.length === 0) return [];
  const listed = await dekuper.account.listAll({ texts: unfinished.map(({ name }) => name) });
  return unfinished.flatMap(({ id, name }) => {
    const runs = listed.filter(
      ({ local, allowance }) => local?.trial?.sweepId === id && allowance === undefined,
    );
    return runs.length === 0 ? [] : groupOf(name, runs);
  });
}

/** Returns the runs that the arguments identify without the chain. */
async function findUnfinishedRuns(
  context: CommandContext,
  texts: readonly string[],
  all: boolean,
): Promise<LocalRun[]> {
  const found = await (await context.dekuper()).local.findUnfinished(texts);
  return texts.length > 0 || all || found.length === 1 ? found : [];
}

async function filterStillBilled({ market }: Session, runs: readonly LocalRun[]): Promise<LocalRun[]> {
  const { timestamp } = await market.head();
  const leases = await Promise.all(
    runs.map(({ launched }) =>
      Promise.all(launched?.leases.map(({ taskId, index }) => market.lease(taskId, index)) ?? []),
    ),
  );
  return runs.filter((_, at) => leases[at]?.some((lease) => (lease?.endsAt ?? 0) > timestamp));
}

const runHandleOptions = ({ signal }: CommandContext) => ({ by: "command", signal });

async function runHandlesOf(context: CommandContext, runs: readonly LocalRun[]): Promise<RunHandle[]> {
  const dekuper = await context.dekuper();
  return runs.map(({ id }) => dekuper.handle(id, runHandleOptions(context)));
}

/**
 * Returns a handle for stopping a run. If the run's record cannot be written, because a newer Dekuper version wrote it or
 * the disk is full, stops the run directly and returns no handle.
 */
async function attachOrStopDirectly(
  context: CommandContext,
  session: Session,
  run: RunOverview,
  now: boolean,
): Promise<RunHandle[]> {
  try {
    const handle = await session.dekuper.attach(run, {
      ...runHandleOptions(context),
      // A managed run's stop can take minutes after its billing has ended.
      onEvent: (event) =>
        run.controller &&
        event.kind === "activity" &&
        context.progress.step(`${runNameOrId(run)}: ${event.doing}`),
    });
    await session.dekuper.local.requireWritable(handle.id);
    return [handle];
  } catch {
    const why = endedBecause("requested", "command");
    await stopRun({ ...sessionForConsumer(session, run.consumer), run, now, why, signal: context.signal });
    return [];
  }
}

/** Stops runs in parallel. A failure is thrown only after all the other stops have finished. */
function stopAll(
  context: CommandContext,
  runs: readonly RunHandle[],
  how: Parameters<RunHandle["stop"]>[0],
): Promise<void> {
  return withBackgroundRetry(context, runs, async () => {
    const stops = runs.map((run) => run.stop(how));
    await Promise.allSettled(stops);
    await Promise.all(stops);
  });
}
