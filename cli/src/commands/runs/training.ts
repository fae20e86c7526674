/** The part of `dekuper show` that presents a resumed run together with the runs before it. */

import { existsSync } from "node:fs";
import { describeChange, joinFoundCurves, type Training } from "@dekuper/client/internal/progress";
import type { FoundCurves } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { Session } from "../../context/session.ts";
import { formatMoney, formatTime, plural } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { shortRunId } from "../../runs/find-run.ts";
import { formatRunState } from "../../runs/run-view.ts";

/** A training that is resumed every day has hundreds of runs. `--verbose` and `--json` list them all. */
const MAX_SHOWN_RUNS = 8;

/** Prepends the curves of the earlier runs to the last run's `own`. It asks a provider only for what is not in a result folder. */
export async function withEarlierCurves(
  { signal, out, progress }: CommandContext,
  { dekuper }: Session,
  { runs }: Training,
  own: FoundCurves,
  { wanted, isLocalOnly }: { readonly wanted: readonly string[]; readonly isLocalOnly: boolean },
): Promise<FoundCurves> {
  const missing: string[] = [];
  const earlier = runs.slice(0, -1).map(async ({ run }) => {
    const { download, folder = "" } = run.local ?? {};
    const isFolderMissing = download === "done" && !existsSync(folder);
    const onWarning = () => missing.push(shortRunId(run));
    return dekuper.read(run, signal).curves({ wanted, isLocalOnly, isFolderMissing, onWarning });
  });
  const curves = [...(await Promise.all(earlier)), own].reduce(joinFoundCurves);
  if (missing.length > 0) {
    progress.clear();
    out.remark(
      `The curves lack the log of ${missing.join(", ")}: neither this machine nor the provider has it.`,
    );
  }
  return curves;
}

export const trainingJson = ({ runs, cost }: Training): object => ({
  cost,
  runs: runs.map(({ run: { id, name, startedAt, cost, end }, isDeleted, changes }) => ({
    id,
    name,
    isDeleted,
    startedAt,
    cost,
    end: end?.kind ?? null,
    changes: changes.map(({ setting, from = null, to = null }) => ({ setting, from, to })),
  })),
});

/** Returns the total of a training that has several runs, such as `0.50 dUSD for 2 runs`. */
export function describeTotal({ runs, cost }: Training, token: Session["token"]): string | undefined {
  if (runs.length < 2) return undefined;
  const isActive = runs.some(({ run }) => run.isActive);
  const amount = formatMoney(cost, token);
  return `${amount}${isActive ? " so far" : ""} for ${plural(runs.length, "run")}`;
}

/** Prints a row for each run of a resumed training, and then what each one changed. */
export function printTraining(out: Terminal, { runs }: Training, token: Session["token"]): void {
  if (runs.length < 2) return;
  const shown = out.isVerbose ? runs : runs.slice(-MAX_SHOWN_RUNS);
  out.line();
  if (shown.length < runs.length)
    out.line(out.dim(`${plural(runs.length - shown.length, "earlier run")}; --verbose lists all`));
  printTable(
    out,
    [{ title: "RUN" }, { title: "STARTED" }, { title: "STATE" }, { title: "COST", right: true }],
    shown.map(({ run, isDeleted }) => [
      shortRunId(run),
      formatTime(run.startedAt),
      formatRunState(out, run, run.end?.kind) + (isDeleted ? ", deleted" : ""),
      formatMoney(run.cost, token),
    ]),
  );
  const changes = shown.flatMap(({ run, changes }) =>
    changes.map((change, at) => [at === 0 ? shortRunId(run) : "", describeChange(change)]),
  );
  if (changes.length === 0) return;
  out.line();
  printTable(out, [{ title: "RUN" }, { title: "CHANGED", wraps: true }], changes);
}
