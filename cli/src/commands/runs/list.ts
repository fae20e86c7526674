import type { Handler } from "../../context/handler.ts";
import { formatMoney, formatSeconds } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import { projectColumnFor, shortRunId, withAllowancePrefix } from "../../runs/find-run.ts";
import { groupNameOrId } from "../../runs/member-table.ts";
import { formatRunState, runJson, runSecondsOf } from "../../runs/run-view.ts";
import { fetchCommandsFor, printUnfetched } from "../../runs/unfetched.ts";

/** How many runs the table has without `--all`, besides older ones that are active. */
const SHOWN_RUNS = 50;

/** `dekuper list`: lists the account's runs, newest first. */
export const list: Handler<{ all?: boolean }> = async (context, _, { all = false }) => {
  const { dekuper, token } = await context.session();
  const isComplete = all || context.out.json;
  const found = await dekuper.listSelected(isComplete ? undefined : { newest: SHOWN_RUNS + 1 });
  // JSON has `isDelivered`, so it needs the providers only for a result that may have come late.
  const asked = context.out.json ? found.filter(({ end }) => end?.kind === "silent") : found;
  const unfetched = await dekuper.findUnfetched(asked, context.signal);
  const unfetchedById = new Map(unfetched.map((one) => [one.run.id, one]));
  const runs = found
    .filter(({ isActive }, at) => isComplete || isActive || at < SHOWN_RUNS)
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
      const [newest] = runs;
      if (newest === undefined) {
        out.line("No runs yet.");
        return out.next("dekuper run --help");
      }
      const leftOf = ({ warmUntil, timeLimitAt: end = warmUntil }: (typeof runs)[number]): string =>
        end === undefined ? "-" : formatSeconds(Math.max(0, end - now));
      const hasLimits = runs.some((run) => leftOf(run) !== "-");
      const project = projectColumnFor(runs);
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
        runs.map((run) => [
          withAllowancePrefix(run),
          ...project.cellOf(run),
          shortRunId(run),
          formatRunState(out, run, unfetchedById.get(run.id)?.endKind),
          formatSeconds(runSecondsOf(run, now)),
          ...(hasLimits ? [leftOf(run)] : []),
          formatMoney(run.cost, token),
          formatSeconds(now - run.startedAt).replace(/ .*/, ""),
        ]),
      );
      if (runs.length < found.length)
        out.paragraph(
          `Older runs that have ended are not shown. ${out.typed("dekuper list --all")} has them.`,
        );
      const unattended = runs.filter(
        ({ phase, supervisor }) => supervisor === undefined && (phase === "waiting" || phase === "replacing"),
      );
      const troubled = runs.filter(({ isActive, conditions }) => isActive && conditions.length > 0);
      if (troubled.length > 0)
        out.warningParagraph(`\nNeeds your attention: ${troubled.map((run) => shortRunId(run)).join(" ")}`);
      printUnfetched(out, unfetched);
      const fetch = fetchCommandsFor(unfetched);
      if (unattended.length === 0)
        return out.next(
          ...fetch,
          `dekuper show ${troubled[0] ? shortRunId(troubled[0]) : groupNameOrId(newest)}`,
        );
      const names = [
        ...new Set(
          unattended.map((run) =>
            run.sweep === undefined ? shortRunId(run) : withAllowancePrefix(run, run.sweep),
          ),
        ),
      ].join(" ");
      out.line();
      out.warningParagraph(`Nobody looks for a provider for ${names}.`);
      out.next(`dekuper attach ${names} --detach`, ...fetch);
    },
  };
};
