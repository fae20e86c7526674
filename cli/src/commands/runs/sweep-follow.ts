/** Follows the trials of a sweep to their end: one line of progress, and each failure when it happens. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import type { RunHandle, RunOverview } from "@dekuper/client";
import { formatProviderNames, type LocalRun } from "@dekuper/client/internal/runs";
import {
  describeResult,
  describeTally,
  describeTrial,
  goalOf,
  isJobList,
  outlinesOf,
  parseTrialCode,
  type TrialState,
  type TrialTally,
  type TrialValues,
  trialStateOf,
} from "@dekuper/client/internal/tasks";
import { metricsOnDisk } from "@dekuper/client/node/internal/results";
import { inParallel, isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { WARNING_NOTICES } from "../../runs/reporter.ts";
import { rememberOutputFiles } from "../../task/own-files.ts";
import { reportSweep, type TrialResult } from "./sweep-answer.ts";
import { explainFailedTrial } from "./sweep-remedy.ts";
import { abbreviate, MAX_SHOWN_TRIALS } from "./sweep-table.ts";

interface SubmittedSweep {
  readonly told?: object | undefined;
  readonly values?: readonly TrialValues[];
  readonly again?: string | undefined;
}

type TrialEnd = Omit<TrialResult, "name" | "values" | "cost" | "figures" | "state" | "result">;

/** A warning that concerns a whole large sweep is printed for this many of its trials. */
const MAX_REPEATED_WARNINGS = 3;
const MAX_OPEN_RESULTS = 16;
const MAX_LABEL_LENGTH = 48;
const MAX_ERROR_LENGTH = 156;

/** The line of progress, and what is printed above it. */
class SweepProgress {
  readonly #context: CommandContext;
  readonly #title: string;
  readonly #isLarge: boolean;
  readonly #tally: TrialTally;
  readonly #states = new Map<RunHandle, TrialState>();
  readonly #warnings = new Map<string, number>();

  constructor(context: CommandContext, size: number, isList: boolean) {
    this.#context = context;
    this.#title = `running the ${isList ? "jobs" : "trials"}`;
    this.#isLarge = size > MAX_SHOWN_TRIALS && !context.out.isVerbose;
    this.#tally = { waiting: size };
    this.#draw();
  }

  get isLarge(): boolean {
    return this.#isLarge;
  }

  set(run: RunHandle, state: TrialState): void {
    const before = this.#states.get(run) ?? "waiting";
    this.#states.set(run, state);
    this.#tally[before] = (this.#tally[before] ?? 0) - 1;
    this.#tally[state] = (this.#tally[state] ?? 0) + 1;
    this.#draw();
  }

  note(name: string, words: string): void {
    if (!this.#isLarge) this.above(() => this.#context.out.note(`${name}: ${words}`));
  }

  warn(name: string, words: string): void {
    const count = (this.#warnings.get(words) ?? 0) + 1;
    this.#warnings.set(words, count);
    if (!this.#isLarge || count <= MAX_REPEATED_WARNINGS)
      this.above(() => this.#context.out.warn(`${name}: ${words}`));
  }

  above(print: () => void): void {
    this.#context.progress.clear();
    print();
    this.#draw();
  }

  #draw(): void {
    this.#context.progress.step(this.#title, describeTally(this.#tally), { mayFail: true, mayBeLong: true });
  }
}

/**
 * Follows several runs to their end without printing their logs, then ranks them. `values` supplies each trial's swept
 * values, which some stored runs lack.
 */
export async function followTrials(
  context: CommandContext,
  runs: readonly RunHandle[],
  metric: string | undefined,
  { told, values, again }: SubmittedSweep = {},
): Promise<CommandResult> {
  const known: (LocalRun & { readonly values: TrialValues })[] = [];
  for (const [at, run] of runs.entries()) {
    const local = await run.local();
    known.push({ ...local, values: values?.[at] ?? local.trial?.values ?? {} });
  }
  const names = new Set(known.map(({ name, trial }) => trial?.sweep ?? name));
  await rememberOutputFiles(context, [...names].join(" "));
  const isList = isJobList(known);
  const progress = new SweepProgress(context, runs.length, isList);
  const following = known.map((local, at) => followTrial(context, runs[at] as RunHandle, local, progress));
  await Promise.allSettled(following);
  const ends = await Promise.all(following);

  const { dekuper, token } = await context.session();
  const listed = await dekuper.account.listAll();
  const byId = new Map(listed.map((run) => [run.local?.id, run]));
  const memberOf = ({ id, name, local }: RunOverview): string =>
    local?.trial ? `${local.trial.sweepId} ${name}` : id;
  const attempts = Map.groupBy(listed, memberOf);
  const wanted = metric === undefined ? [] : [goalOf(metric).metric];
  const results: TrialResult[] = [];
  await inParallel(known.entries(), MAX_OPEN_RESULTS, async ([at, { id, name, values, trial }]) => {
    const [end, run] = [ends[at] as TrialEnd, byId.get(id)];
    const hasMetrics = end.folder !== "" && (metric !== undefined || !isList);
    const state = stateOf(end);
    results[at] = {
      ...{ ...end, name, values, state },
      code: parseTrialCode(trial?.code).version,
      result: end.isKept && !end.problem ? "succeeded earlier" : describeResult(state, end.endKind),
      figures: hasMetrics ? outlinesOf(await metricsOnDisk(join(end.folder, "output"), wanted)) : new Map(),
      cost: ((run && attempts.get(memberOf(run))) ?? []).reduce((sum, { cost }) => sum + cost, 0n),
    };
  });
  // The advice for a trial that has saved its work has `--resume`, which suits the others too.
  const unfinished = known.flatMap(({ id }, at) =>
    ends[at]?.endKind === "succeeded" ? [] : (byId.get(id) ?? []),
  );
  const failed = unfinished.find(({ local }) => local?.hasCheckpoint) ?? unfinished[0];
  const hasSuccesses = unfinished.length < known.length;
  // Advice is optional, and must not hide results that have been paid for.
  const failure =
    failed &&
    (await explainFailedTrial(context, failed, hasSuccesses, unfinished, again).catch(() => undefined));
  return reportSweep([...names].join(" "), results, metric, told ?? {}, token, failure);
}

const stateOf = ({ endKind, problem }: TrialEnd): TrialState =>
  problem !== undefined && endKind === "unknown" ? "failed" : trialStateOf("ended", endKind);

async function followTrial(
  context: CommandContext,
  run: RunHandle,
  local: LocalRun & { readonly values: TrialValues },
  progress: SweepProgress,
): Promise<TrialEnd> {
  const settled = settledEndOf(run, local);
  const { overview, ...end }: TrialEnd & { overview?: RunOverview } =
    settled ?? (await awaitEnd(context, run, local, progress));
  progress.set(run, stateOf(end));
  if (local.isFinished || stateOf(end) !== "failed") return end;
  const reader = overview && (await context.dekuper()).read(overview, context.signal);
  const error = await reader?.lastError({ isLocalOnly: true }).catch(() => undefined); // the failure is printed anyway
  const { out } = context;
  const label = abbreviate(describeTrial(local.values), MAX_LABEL_LENGTH);
  const cause = abbreviate(
    end.endKind === "failed" && error ? error.message : (end.problem ?? ""),
    MAX_ERROR_LENGTH,
  );
  progress.above(() => out.tell(`${out.paintNote("red", "✗")} ${local.name} (${label}): ${cause}`));
  return end;
}

/** Returns the end of a trial whose result is in its folder already, so that nothing is left to follow. */
function settledEndOf({ admission }: RunHandle, local: LocalRun): TrialEnd | undefined {
  const { end, folder = "", download, isFinished } = local;
  const isDelivered = isFinished && download === "done" && end?.words && existsSync(join(folder, "output"));
  if (!admission.isDone && !(isDelivered && local.trial && admission.to === undefined)) return undefined;
  return {
    folder: admission.to ?? folder,
    endKind: end?.kind ?? "unknown",
    ...(admission.isDone ? { isKept: true } : end?.incidents && { incidents: end.incidents }),
    ...(end?.kind !== "succeeded" && { problem: end?.words || "It did not succeed." }),
  };
}

async function awaitEnd(
  { signal }: CommandContext,
  run: RunHandle,
  { name, folder = "", values }: LocalRun & { readonly values: TrialValues },
  progress: SweepProgress,
): Promise<TrialEnd & { readonly overview?: RunOverview }> {
  try {
    let isAnnounced = progress.isLarge;
    for await (const event of run.events()) {
      if (event.kind === "message") progress[event.isWarning ? "warn" : "note"](name, event.words);
      if (event.kind === "notice" && WARNING_NOTICES.includes(event.notice)) progress.warn(name, event.words);
      if (event.kind !== "phase" || event.phase === "ended") continue;
      progress.set(run, trialStateOf(event.phase, undefined));
      if (isAnnounced || event.phase !== "running") continue;
      isAnnounced = true;
      const { launched } = await run.local();
      const label = abbreviate(describeTrial(values), MAX_LABEL_LENGTH);
      progress.note(name, `${label}${launched ? ` at ${formatProviderNames(launched)}` : ""}`.trim());
    }
    const { run: overview, end, delivery } = await run.result();
    if (delivery === undefined) return { folder, overview, endKind: end.kind, problem: end.words };
    const { isLogWithheld, withheldFiles, incidents } = delivery;
    return {
      ...{ folder: delivery.folder, overview, endKind: end.kind },
      ...(incidents && { incidents }),
      ...(isLogWithheld && { isLogWithheld }),
      ...(withheldFiles && { withheldFiles }),
      ...(end.kind !== "succeeded" && { problem: end.words }),
    };
  } catch (error) {
    if (signal.aborted || !isDekuperError(error)) throw error;
    const { end } = await run.local();
    return {
      folder,
      endKind: end?.kind === "cancelled" || end?.kind === "not-launched" ? end.kind : "unknown",
      problem: error.message,
    };
  }
}
