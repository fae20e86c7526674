/** Where a run comes from: its note, and the curves of what it continues. */
import type { Dekuper, RunOverview } from "@dekuper/client";
import type { RunNote, Usage } from "@dekuper/protocol/internal";
import type { Hex } from "viem";
import { entryOf, keepEntry, lastOf, showEntry } from "./entries.ts";
import { type Figures, joinedFigures } from "./figures.ts";
import { idOf } from "./run-states.ts";
import { orderKey, readSummary, type Summary, summaries } from "./summaries.ts";
import { readUsage } from "./usage.ts";

const REQUEST_TIMEOUT_MS = 20_000;

/** Returns a run's note. A provider is asked once for that of a run that has ended. */
export async function noteOf(dekuper: Dekuper, run: RunOverview): Promise<RunNote | null> {
  const [id, isOwn] = [idOf(run), run.record?.run !== undefined];
  const { note: known } = await entryOf(id);
  if (!isOwn && !run.isActive && known !== undefined) return known;
  const note = (await dekuper.read(run, AbortSignal.timeout(REQUEST_TIMEOUT_MS)).note()) ?? null;
  if (isOwn || run.isActive) showEntry(id, { note: note ?? undefined });
  else await keepEntry(id, { note });
  return note;
}

/** `readSummary` for a whole run. The list then has its last values. */
export async function summaryOf(
  dekuper: Dekuper,
  run: RunOverview,
  mostBytes?: number,
): Promise<Summary | undefined> {
  const id = idOf(run);
  // The log at a machine that has gone on is that of a later run.
  const summary = await (run.isSuperseded
    ? summaries.get(id)
    : readSummary(dekuper.read(run).access, id, run, mostBytes));
  if (summary) await keepEntry(id, { last: lastOf(summary.figures), lastLine: summary.lastLine });
  return summary;
}

export function runWithOrder(runs: readonly RunOverview[], order: Hex | undefined): RunOverview | undefined {
  return runs.find(({ tasks }) => tasks.some(({ taskId }) => taskId === order));
}

/** Finds the run that a run resumes. Runs on one kept machine share their order, so only a record tells them apart. */
export function parentOf(runs: readonly RunOverview[], run: RunOverview, note: RunNote | null | undefined) {
  const recorded = run.record?.resumes;
  const parent =
    (recorded && runs.find((one) => idOf(one) === recorded)) || runWithOrder(runs, note?.resumes);
  return parent && idOf(parent) !== idOf(run) ? parent : undefined;
}

/** What came before a run's present provider. */
export interface Earlier {
  /** Of the runs that it resumes, and of its former providers. */
  readonly figures: Figures;
  /** Of its former providers. */
  readonly usage: readonly Usage[];
  /** False if a provider did not give its part. */
  readonly isWhole: boolean;
}

/** `later`: the runs that go on from this one. A note can name any run. */
export async function earlierOf(
  dekuper: Dekuper,
  runs: readonly RunOverview[],
  run: RunOverview,
  later: readonly RunOverview[] = [],
): Promise<Earlier> {
  const access = dekuper.read(run).access;
  const missing = (): undefined => undefined;
  const note = await noteOf(dekuper, run).catch(missing);
  const found = parentOf(runs, run, note);
  const parent = found && !later.some((one) => idOf(one) === idOf(found)) ? found : undefined;
  const former = (note?.former ?? []).flatMap(
    (order) => runWithOrder(runs, order)?.tasks.find(({ taskId }) => taskId === order)?.leases[0] ?? [],
  );
  const [usage, ...parts] = await Promise.all([
    Promise.all(later.length > 0 ? [] : former.map((lease) => readUsage(access, idOf(run), lease))),
    ...(parent
      ? [earlierOf(dekuper, runs, parent, [...later, run]), summaryOf(dekuper, parent).catch(missing)]
      : []),
    ...former.map((lease) =>
      readSummary(access, orderKey(lease), { ...lease, leases: [lease] }).catch(missing),
    ),
  ]);
  return {
    figures: parts.flatMap((part) => part?.figures ?? []).reduce(joinedFigures, new Map()),
    usage: usage.filter((one) => one !== undefined),
    isWhole:
      (later.length === 0 || note !== undefined) &&
      parts.every((part) => part && !("isWhole" in part && !part.isWhole)),
  };
}
