import type { RunOverview } from "@dekuper/client";
import { type GroupSummary, mayStartMore } from "@dekuper/client/internal/runs";
import { formatCount } from "@dekuper/client/internal/tasks";
import type { Handler } from "../../context/handler.ts";
import { formatMoney, formatSeconds } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { printPendingDeletions, retryDeletions } from "../../runs/deletions.ts";
import { findExpiringVolumes, printExpiringVolumes } from "../../runs/expiring-volumes.ts";
import { projectColumnFor, shortRunId, withAllowancePrefix } from "../../runs/find-run.ts";
import { argumentsFor, groupNameOrId } from "../../runs/member-table.ts";
import { formatRunState, runJson, runSecondsOf } from "../../runs/run-view.ts";
import { fetchCommandsFor, printUnfetched } from "../../runs/unfetched.ts";
import { printUnstored, storageFaultOf } from "../../runs/unstored.ts";
import { type ListFilter, runFilterOf } from "./list-filter.ts";

/** How many runs the table has without `--all`, besides older ones that are active. */
const SHOWN_RUNS = 50;

const describeSize = ({ size, kind }: GroupSummary): string =>
  `${formatCount(size)} ${kind === "list" ? "job" : "trial"}${size === 1 ? "" : "s"}`;

function formatGroupState(out: Terminal, group: GroupSummary): string {
  const {
    isActive,
    isStranded,
    size,
    waiting,
    running,
    succeeded,
    failed,
    stopped,
    ended,
    notStarted,
    unstored,
  } = group;
  if (succeeded === size && notStarted.count + unstored === 0) return out.paint("green", "succeeded");
  const counted = (count: number, state: string): string =>
    count > 0 ? `${formatCount(count)} ${state}` : "";
  const stage = isStranded ? "stranded" : isActive && (running > 0 ? "running" : "waiting");
  const parts = [
    stage && out.paint(stage === "running" ? "cyan" : "yellow", stage),
    counted(succeeded, "succeeded"),
    failed > 0 && out.paint("red", counted(failed, "failed")),
    unstored > 0 && out.paint("red", counted(unstored, "not stored")),
    !isActive && counted(stopped + (notStarted.isStopped ? notStarted.count : 0), "stopped"),
    !isActive && counted(running + waiting + ended, "ended"),
    !isActive && mayStartMore(notStarted) && out.paint("yellow", counted(notStarted.count, "not started")),
  ];
  return parts.filter(Boolean).join(", ");
}

/** `dekuper list`: lists the account's runs, newest first. A sweep or a list has one row, but the JSON has each of its runs. */
export const list: Handler<ListFilter & { all?: boolean }> = async (
  context,
  _,
  { all = false, ...filter },
) => {
  const { dekuper, token } = await context.session();
  const isComplete = all || context.out.json;
  const isWanted = runFilterOf(filter);
  const newest = all || isWanted ? Number.POSITIVE_INFINITY : SHOWN_RUNS + 1;
  // A name may be that of one trial, which then gets its own row.
  const foldsGroups = filter.name === undefined;
  const listed = await dekuper.listSelected(context.out.json ? undefined : { newest, foldsGroups });
  const found = isWanted ? listed.filter(isWanted) : listed;
  const groups = new Map((context.out.json ? [] : await dekuper.listGroups()).map((one) => [one.id, one]));
  const groupOf = (run: RunOverview): GroupSummary | undefined => {
    const group = groups.get(run.local?.trial?.sweepId ?? "");
    return group && (foldsGroups || isWanted?.({ ...run, name: group.name })) ? group : undefined;
  };
  // JSON has `isDelivered`, so it needs the providers only for a result that may have come late.
  const asked = context.out.json ? found.filter(({ end }) => end?.kind === "silent") : found;
  const [unfetched, undeleted, volumes] = await Promise.all([
    dekuper.findUnfetched(asked, context.signal),
    retryDeletions(context),
    context.out.json ? [] : findExpiringVolumes(context),
  ]);
  const unfetchedById = new Map(unfetched.map((one) => [one.run.id, one]));
  // One run stands for each sweep or list.
  const rows = [...Map.groupBy(found, (run) => groupOf(run) ?? run).values()].map(
    ([run]) => run as RunOverview,
  );
  const runs = rows
    .filter((run, at) => isComplete || (groupOf(run) ?? run).isActive || at < SHOWN_RUNS)
    .map((run) => unfetchedById.get(run.id)?.run ?? run);
  const now = Date.now() / 1000;
  const earlier = Map.groupBy(
    runs.filter(({ isSuperseded }) => isSuperseded),
    ({ taskId }) => taskId,
  );
  return {
    // Emit one entry per order, so that summing `paid` is correct. Previous runs on the same kept machine go in `earlier`.
    json: runs.flatMap((run) =>
      run.isSuperseded ? [] : { ...runJson(run), earlier: earlier.get(run.taskId)?.map(runJson) ?? [] },
    ),
    print: (out) => {
      const [first] = runs;
      if (first === undefined) {
        out.line(isWanted ? "No run matches." : "No runs yet.");
        printPendingDeletions(out, undeleted);
        printExpiringVolumes(out, volumes);
        return out.next(isWanted ? "dekuper list" : "dekuper run --help");
      }
      const leftOf = ({ warmUntil, timeLimitAt: end = warmUntil }: (typeof runs)[number]): string =>
        end === undefined ? "-" : formatSeconds(Math.max(0, end - now));
      const hasLimits = runs.some((run) => !groupOf(run) && leftOf(run) !== "-");
      const project = projectColumnFor(runs.map((run) => ({ ...run, name: groupOf(run)?.name ?? run.name })));
      printTable(
        out,
        [
          { title: "RUN" },
          ...project.column,
          { title: "ID" },
          { title: "STATE" },
          { title: "TIME", right: true },
          ...(hasLimits ? [{ title: "LEFT", right: true, spare: 1 }] : []),
          { title: "COST", right: true },
          { title: "AGE", right: true, spare: 2 },
        ],
        runs.map((run) => {
          const group = groupOf(run);
          const { startedAt = group?.submittedAt ?? now, endedAt = now, cost } = group ?? run;
          return [
            withAllowancePrefix(run, group?.name),
            ...project.cellOf(run),
            group ? describeSize(group) : shortRunId(run),
            group
              ? formatGroupState(out, group)
              : formatRunState(out, run, unfetchedById.get(run.id)?.endKind),
            formatSeconds(
              group ? Math.max(0, endedAt - (group.startedAt ?? endedAt)) : runSecondsOf(run, now),
            ),
            ...(hasLimits ? [group ? "-" : leftOf(run)] : []),
            formatMoney(cost, token),
            formatSeconds(Math.max(0, now - startedAt)).replace(/ .*/, ""),
          ];
        }),
      );
      if (runs.length < rows.length)
        out.paragraph(
          `Older runs that have ended are not shown. ${out.typed(isWanted ? "--all" : "dekuper list --all")} has them.`,
        );
      const unattended = found.filter(({ isStranded }) => isStranded);
      const troubled = found.filter(({ isActive, conditions }) => isActive && conditions.length > 0);
      if (troubled.length > 0)
        out.warningParagraph(`\nNeeds your attention: ${argumentsFor(troubled).join(" ")}`);
      printPendingDeletions(out, undeleted);
      const unstored = runs.map((run) => groupOf(run)?.unstored ?? Number(storageFaultOf(run) !== undefined));
      printUnstored(
        out,
        found,
        unstored.reduce((sum, count) => sum + count, 0),
      );
      printUnfetched(out, unfetched);
      printExpiringVolumes(out, volumes);
      const fetch = fetchCommandsFor(unfetched);
      if (unattended.length === 0)
        return out.next(
          ...fetch,
          `dekuper show ${troubled[0] ? shortRunId(troubled[0]) : groupNameOrId(first)}`,
        );
      const names = [
        ...new Set(
          unattended
            .toReversed()
            .map((run) => (run.sweep === undefined ? shortRunId(run) : withAllowancePrefix(run, run.sweep))),
        ),
      ].join(" ");
      out.line();
      out.warningParagraph(
        `Nobody looks for a provider for ${names}. Without a supervisor, nothing will start.`,
      );
      out.next(`dekuper attach ${names} --detach`, ...fetch);
    },
  };
};
