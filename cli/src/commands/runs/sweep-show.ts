import type { RunGroup, RunOverview } from "@dekuper/client";
import { absentStatesOf, describeNotStarted, mayStartMore } from "@dekuper/client/internal/runs";
import { describePhase } from "@dekuper/client/internal/states";
import {
  describeResult,
  describeTally,
  isJobList,
  outlinesOf,
  parseTrialCode,
  rankTrials,
  readGoal,
  tallyOf,
  trialStateOf,
  trialsCsv,
} from "@dekuper/client/internal/tasks";
import { inParallel } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import { formatMoney } from "../../output/format.ts";
import { type GroupHandler, groupName, runsOfGroup } from "../../runs/find-group.ts";
import { describeActiveRun, unambiguousRunName } from "../../runs/find-run.ts";
import { printConditions, runJson } from "../../runs/run-view.ts";
import { printStrandedRuns } from "../../runs/unattended.ts";
import { printUnstored, storageFaultOf } from "../../runs/unstored.ts";
import { rememberOutputFiles } from "../../task/own-files.ts";
import { explainFailedTrial } from "./sweep-remedy.ts";
import { printRanking, printTotal, printWinner, rankingJson, type TrialRow } from "./sweep-table.ts";

/** Each trial that has not been downloaded costs requests to its provider. */
const MAX_READ_AT_ONCE = 4;
/** How many runs get lines of their own below the table. */
const MAX_DESCRIBED_RUNS = 3;

type ShownTrial = TrialRow & { readonly run: RunOverview };

/** A run that has outlived its supervisor has an end that only its provider knows. */
async function unrecordedEndOf(context: CommandContext, run: RunOverview): Promise<TrialRow["endKind"]> {
  if (run.phase !== "ended" || run.state !== "completed" || context.env.DEKUPER_POLLING) return undefined;
  return (await (await context.dekuper()).read(run, context.signal).details()).endKind;
}

/** `wanted` names the metrics to read besides the losses. Without it, none is read. */
async function readTrials(
  context: CommandContext,
  group: RunGroup,
  wanted: readonly string[] | undefined,
  hasAllResults = false,
): Promise<ShownTrial[]> {
  const dekuper = await context.dekuper();
  // A line that was edited or removed is no part of its list.
  const members = group.members.filter(
    ({ run }) => group.kind !== "list" || run.isActive || !run.local?.trial?.isDropped,
  );
  const trials: ShownTrial[] = [];
  await inParallel(members.entries(), MAX_READ_AT_ONCE, async ([at, { run, values, cost }]) => {
    const { name, phase, queue, leases, local } = run;
    const endKind = run.end?.kind ?? (await unrecordedEndOf(context, run));
    const isDelivered = local?.download === "done";
    // A silent provider must not hide the other trials.
    const figures =
      wanted && (isDelivered || leases.length > 0)
        ? await dekuper
            .read(run, context.signal)
            .metrics(wanted, { isLocalOnly: isDelivered, hasAllResults })
            .then(outlinesOf, () => new Map())
        : new Map();
    const state = trialStateOf(phase, endKind);
    const place = queue && state === "waiting" ? ` (#${queue.position})` : "";
    const result = state === "running" ? describePhase(phase) : describeResult(state, endKind) + place;
    const code = parseTrialCode(local?.trial?.code).version;
    const shown = storageFaultOf(run) ? `${result}, not stored` : result;
    trials[at] = {
      run,
      name,
      values,
      cost,
      code,
      figures,
      endKind,
      state,
      result: shown,
      folder: local?.folder,
    };
  });
  return trials;
}

/** `dekuper show SWEEP`: prints the best trials with their values, metric, state and cost, or all of them as CSV. */
export const showGroup: GroupHandler<{ metric?: string[]; csv?: boolean }> = async (
  context,
  group,
  _,
  { metric: goals = [], csv },
) => {
  const session = await context.session();
  const { token } = session;
  await rememberOutputFiles(context, group.name, csv || context.out.json);
  // Python polls for the trials' states.
  const needsMetrics = goals.length > 0 || !(isJobList(group.members) || context.env.DEKUPER_POLLING);
  if (needsMetrics) context.progress.step("reading the metrics");
  const wanted = goals.map((goal) => readGoal(goal).metric);
  const trials = await readTrials(context, group, needsMetrics ? wanted : undefined);
  const ranking = rankTrials(trials, goals[0]);
  // The CSV has all that the trials printed, in the table's order.
  const exported =
    csv &&
    rankTrials(await readTrials(context, group, wanted, true), goals[0] ?? (ranking.metric || undefined));
  const { best } = ranking;
  const { notStarted, deleted } = group;
  const mayGoOn = group.isActive || mayStartMore(notStarted);
  const unfinished = trials.find(
    ({ endKind }) => endKind !== undefined && endKind !== "succeeded" && endKind !== "not-launched",
  );
  // Advice is optional, and must not hide the table.
  const failure =
    unfinished && !group.isActive && !csv
      ? await explainFailedTrial(
          context,
          unfinished.run,
          trials.some(({ state }) => state === "succeeded"),
          trials.map(({ run }) => run),
        ).catch(() => undefined)
      : undefined;
  const name = groupName(group);
  const bestName = await unambiguousRunName(session, (best ?? unfinished ?? (trials[0] as ShownTrial)).run);
  context.progress.clear();
  return {
    json: {
      name: group.name,
      isActive: group.isActive,
      isStranded: group.isStranded,
      notStarted: { count: notStarted.count, isStopped: notStarted.isStopped },
      deleted,
      cost: group.cost,
      ...rankingJson(ranking, ({ run, folder = null }) => ({ ...runJson(run), folder })),
      outdated: group.outdated.map(runJson),
      advice: failure?.advice ?? null,
      project: trials[0]?.run.local?.origin.project ?? null,
    },
    print: (out) => {
      if (exported) return void out.streams.stdout.write(trialsCsv(exported, token));
      printRanking(out, ranking, name, token);
      const dropped = trials.reduce((rest, { cost }) => rest - cost, group.cost - deleted.cost);
      const share =
        dropped > 0n ? `, with ${formatMoney(dropped, token)} for lines that you have edited or removed` : "";
      printTotal(out, trials, `${formatMoney(group.cost, token)}${mayGoOn ? " so far" : ""}${share}`);
      if (deleted.ends.length > 0) {
        const tally = describeTally(
          tallyOf(absentStatesOf({ deleted, notStarted: { count: 0, isStopped: false } })),
        );
        out.paragraph(`Deleted, with ${formatMoney(deleted.cost, token)} of that total: ${tally}.`);
      }
      const missing = describeNotStarted(notStarted, group.kind === "list" ? "job" : "trial");
      if (missing !== undefined) out.warningParagraph(missing);
      const folder = best?.run.local?.download === "done" ? best.folder : undefined;
      if (trials.length > 1) printWinner(out, ranking, folder, mayGoOn);
      const troubled = runsOfGroup(group).filter(({ isActive, conditions }) => isActive && conditions[0]);
      for (const run of troubled.slice(0, MAX_DESCRIBED_RUNS)) printConditions(out, run, run.name);
      printUnstored(
        out,
        runsOfGroup(group).filter(({ isActive }) => !isActive),
      );
      printStrandedRuns(out, runsOfGroup(group), name);
      const { outdated } = group;
      if (outdated.length > 0) out.warningParagraph("\nStill running with earlier code or data:");
      for (const run of outdated.slice(0, MAX_DESCRIBED_RUNS)) out.paragraph(describeActiveRun(session, run));
      if (outdated.length > MAX_DESCRIBED_RUNS) out.line(`and ${outdated.length - MAX_DESCRIBED_RUNS} more`);
      for (const text of [failure?.error, failure?.advice?.cause])
        if (text) out.paragraph(`${failure?.name}: ${text}`);
      const isOwed = trials.some(
        ({ run: { state, local } }) => state === "completed" && local?.download !== "done",
      );
      const commands = mayGoOn
        ? [...(notStarted.count > 0 ? [] : [`dekuper attach ${name}`]), `dekuper stop ${name}`]
        : [isOwed ? `dekuper attach ${name}` : `dekuper show ${bestName}`];
      out.next(...commands, ...(failure?.steps ?? []));
    },
  };
};
