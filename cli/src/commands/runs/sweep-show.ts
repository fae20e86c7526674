import { describeTrial, rankTrials } from "@dekuper/client/internal/tasks";
import { formatMoney } from "../../output/format.ts";
import { type GroupHandler, groupName, runsOfGroup } from "../../runs/find-group.ts";
import { describeActiveRun, displayPath, unambiguousRunName } from "../../runs/find-run.ts";
import { formatRunState, printConditions, runJson } from "../../runs/run-view.ts";
import { describeTie, printTrialTable } from "./sweep-answer.ts";
import { explainFailedTrial } from "./sweep-remedy.ts";

/** Each trial that has not been downloaded costs requests to its provider. */
const MAX_READ_AT_ONCE = 4;

/** `dekuper show SWEEP`: prints each trial's values, last metric, state and cost, and the total. */
export const showGroup: GroupHandler<{ metric?: string[] }> = async (
  context,
  group,
  _,
  { metric: [goal] = [] },
) => {
  const session = await context.session();
  const { dekuper, token } = session;
  const wanted = goal === undefined ? [] : [goal.replace(/:(min|max)$/i, "")];
  context.progress.step("reading the metrics");
  const read = async ({ run, values, cost }: (typeof group.members)[number]) => {
    const options = { isLocalOnly: run.leases.length === 0 || run.local?.download === "done" };
    // A silent provider must not hide the other trials.
    const figures = await dekuper
      .read(run, context.signal)
      .metrics(wanted, options)
      .catch(() => new Map());
    return { run, name: run.name, values, cost, figures, endKind: run.end?.kind };
  };
  const trials: Awaited<ReturnType<typeof read>>[] = [];
  for (let at = 0; at < group.members.length; at += MAX_READ_AT_ONCE)
    trials.push(...(await Promise.all(group.members.slice(at, at + MAX_READ_AT_ONCE).map(read))));
  const { metric, direction, ranked, best, isTied } = rankTrials(trials, goal);
  const unfinished = trials.find(({ run }) => run.end !== undefined && run.end.kind !== "succeeded");
  // Advice is optional, and must not hide the table.
  const failure =
    unfinished && !group.isActive
      ? await explainFailedTrial(context, unfinished.run).catch(() => undefined)
      : undefined;
  const json = ranked.map(({ run, values, cost, value, isDiverged }) => ({
    ...runJson(run),
    values,
    cost,
    isDiverged,
    folder: run.local?.folder ?? null,
    ...(Number.isFinite(value) && { value }),
  }));
  const name = groupName(group);
  const bestName = await unambiguousRunName(session, (best ?? (trials[0] as (typeof trials)[number])).run);
  context.progress.clear();
  return {
    json: {
      name: group.name,
      isActive: group.isActive,
      cost: group.cost,
      metric: metric || null,
      direction: direction ?? null,
      best: (best && json[ranked.indexOf(best)]) ?? null,
      isTied,
      trials: json,
      outdated: group.outdated.map(runJson),
      advice: failure?.advice ?? null,
      project: trials[0]?.run.local?.origin.project ?? null,
    },
    print: (out) => {
      const rows = ranked.map((trial) => ({
        ...trial,
        result: `${formatRunState(out, trial.run)}${trial.isDiverged ? ", diverged" : ""}`,
      }));
      printTrialTable(out, rows, metric, token);
      out.line();
      out.paragraph(`Total: ${formatMoney(group.cost, token)}${group.isActive ? " so far" : ""}`);
      const folder = best?.run.local?.download === "done" && best.run.local.folder;
      if (best !== undefined && ranked.length > 1)
        out.paragraph(
          `${out.bold(describeTrial(best.values))} has the ${direction === "max" ? "highest" : "lowest"} ${metric}${group.isActive ? " so far" : ""}.${folder ? ` Its result: ${displayPath(folder)}` : ""}`,
        );
      if (isTied && !group.isActive) out.warningParagraph(describeTie(metric, ranked));
      for (const run of runsOfGroup(group)) if (run.isActive) printConditions(out, run, run.name);
      if (group.outdated.length > 0) out.warningParagraph("\nStill running with earlier code or data:");
      for (const run of group.outdated) out.paragraph(describeActiveRun(session, run));
      for (const text of [failure?.error, failure?.advice?.cause])
        if (text) out.paragraph(`${failure?.name}: ${text}`);
      const isOwed = trials.some(
        ({ run: { state, local } }) => state === "completed" && local?.download !== "done",
      );
      const commands = group.isActive
        ? [`dekuper attach ${name}`, `dekuper stop ${name}`]
        : [isOwed ? `dekuper attach ${name}` : `dekuper show ${bestName}`];
      out.next(...commands, ...(failure?.steps ?? []));
    },
  };
};
