/**
 * Gathers what other runs still need to know of the runs that are about to be deleted: a group needs its members' ends, and a
 * resumed training the curves of its earlier runs. A provider that does not answer must not hold up a deletion, so
 * whatever cannot be read is left out.
 */

import { isDekuperError, type RunNote } from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { type EndKind, endKindOf } from "../../model/ends.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import type { Account } from "../account.ts";
import type { InternalOverview, RunOverview } from "../overview.ts";
import type { Metrics } from "../read/metrics.ts";
import { RunReader } from "../read/reader.ts";
import { joinMetrics, resumedIdOf } from "../read/training.ts";
import type { Deletion } from "../record.ts";
import { retainCurves } from "./retained-curves.ts";

/** A log may be large, and is read from its provider if this machine has no copy. */
const CURVES_TIMEOUT_MS = 120_000;

export interface Legacy extends Pick<Deletion, "group" | "groupId" | "isDropped" | "resumes" | "curves"> {
  /** Set for another machine's member, whose end only its provider knows. */
  readonly endKind?: EndKind | undefined;
}

export interface LegacyOptions {
  /** @internal Returns the curves that a front end has cached, which its providers may have deleted since. */
  cachedCurvesOf?(run: RunOverview): Promise<Metrics>;
  readonly signal?: AbortSignal | undefined;
}

const isForeign = ({ record }: InternalOverview): boolean => record?.task === undefined && !record?.run;

/** Returns the legacy of each of `runs` by its id, and the older tombstones whose curves no run will show any more. */
export async function readLegacies(
  account: Account,
  runs: readonly InternalOverview[],
  listed: readonly InternalOverview[],
  { cachedCurvesOf, signal }: LegacyOptions,
): Promise<{ readonly legacies: Map<string, Legacy>; readonly released: InternalOverview[] }> {
  const read = <Value>(
    run: InternalOverview,
    ask: (reader: RunReader) => Promise<Value>,
    timeoutMs = REQUEST_TIMEOUT_MS,
  ): Promise<Value | null> =>
    ask(new RunReader(account, run, timeoutSignal(timeoutMs, signal))).catch((error: unknown) => {
      signal?.throwIfAborted();
      if (isDekuperError(error) || error instanceof DOMException) return null;
      throw error;
    });
  const ids = new Set(runs.map(({ id }) => id));
  const isGone = (run: InternalOverview): boolean => ids.has(run.id) || run.record?.deletion !== undefined;
  const retaining = listed.filter(({ record }) => record?.deletion?.curves);
  const remaining = listed.filter((run) => !isGone(run));

  // Only its note says what another machine's run resumes, so just the later runs of the same name are asked.
  const byName = Map.groupBy([...runs, ...retaining], ({ name }) => name);
  const earlierNamesakesOf = (run: InternalOverview): InternalOverview[] =>
    byName.get(run.name)?.filter(({ startedAt }) => startedAt <= run.startedAt) ?? [];
  const asked = [...runs, ...remaining.filter((run) => earlierNamesakesOf(run).length > 0)].filter(isForeign);
  const notes = new Map<string, RunNote | null | undefined>(
    await Promise.all(asked.map(async (run) => [run.id, await read(run, (one) => one.note())] as const)),
  );

  const byReference = new Map([
    ...listed.flatMap((run) => run.tasks.map(({ taskId }) => [taskId, run] as const)),
    ...listed.flatMap((run) => (run.record ? [[run.record.id, run] as const] : [])),
  ]);
  const resumedBy = (run: InternalOverview) => resumedIdOf({ run, note: notes.get(run.id) });
  const continued = new Set<string>();
  const markContinued = (run: InternalOverview | undefined): void => {
    for (
      let one = run;
      one && isGone(one) && !continued.has(one.id);
      one = byReference.get(resumedBy(one) ?? "0x")
    )
      continued.add(one.id);
  };
  for (const run of remaining)
    if (notes.get(run.id) === null) earlierNamesakesOf(run).forEach(markContinued);
    else markContinued(byReference.get(resumedBy(run) ?? "0x"));

  const curvesOf = async (run: InternalOverview): Promise<Deletion["curves"]> => {
    const search = async (wanted: readonly string[], hasAllResults = false): Promise<Metrics> => {
      const options = { hasAllResults, fetchesFiles: true };
      return (await read(run, (one) => one.metrics(wanted, options), CURVES_TIMEOUT_MS)) ?? new Map();
    };
    const [shown, all, cached] = await Promise.all([search([]), search([], true), cachedCurvesOf?.(run)]);
    // A metric gets the log's steps only if it is asked for by name.
    const optional = [...all.keys()].filter((name) => !shown.has(name));
    const asked = optional.length > 0 ? await search(optional) : all;
    return retainCurves(joinMetrics(cached ?? new Map(), shown), new Map([...all, ...asked]));
  };
  const legacyOf = async (run: InternalOverview): Promise<Legacy> => {
    const own = run.record?.trial;
    const trial = own ?? notes.get(run.id)?.trial;
    const status =
      trial && run.end === undefined && isForeign(run) && (await read(run, (one) => one.status()));
    return {
      group: trial?.sweep,
      groupId: trial?.sweepId,
      isDropped: (own?.kind === "list" && own.isDropped) || undefined,
      resumes: resumedBy(run),
      curves: continued.has(run.id) ? await curvesOf(run) : undefined,
      endKind: status ? endKindOf(status) : undefined,
    };
  };
  return {
    legacies: new Map(await Promise.all(runs.map(async (run) => [run.id, await legacyOf(run)] as const))),
    released: retaining.filter(({ id }) => !continued.has(id)),
  };
}
