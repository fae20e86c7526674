import { existsSync } from "node:fs";
import { homedir } from "node:os";
import type { RunOverview } from "@dekuper/client";
import { readCommitments } from "@dekuper/client";
import {
  describeShortfall,
  describeStatementLine,
  type PaymentLine,
  shortfallOfRunning,
} from "@dekuper/client/internal/account";
import { gpusOfRun } from "@dekuper/client/internal/offers";
import { describePace, type Pace, paceOf } from "@dekuper/client/internal/progress";
import {
  describeCondition,
  describeEnd,
  describeIncidents,
  describeStop,
  describeWait,
  describeWorkAtRisk,
  endRuleOf,
  isEarlierSaveSuperseded,
  isUnattended,
} from "@dekuper/client/internal/runs";
import { resultFolderOf } from "@dekuper/client/node/internal/results";
import {
  DekuperError,
  describeSnapshot,
  type EndReason,
  hasSkippedCheckpoint,
  type RunStatus,
  ranksOfSite,
  resultTypedData,
  type TaskGroup,
  type WorkerState,
} from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { sessionForConsumer } from "../../context/session.ts";
import { metricsJson, printMetrics, selectMetrics } from "../../output/figures.ts";
import { formatBytes, formatMoney, formatSeconds, formatTime, shortAddress } from "../../output/format.ts";
import { printFields, printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { orGroup } from "../../runs/find-group.ts";
import {
  displayPath,
  findRun,
  otherProjectFolderOf,
  runNameOrId,
  shortRunId,
  unambiguousRunName,
} from "../../runs/find-run.ts";
import { describeWarmMachine, formatRunState, printConditions, runJson } from "../../runs/run-view.ts";
import { describeController } from "../../task/managed.ts";
import { providerNames } from "../account/provider-names.ts";
import { compareRuns } from "./compare.ts";
import { exportCurves } from "./curves-csv.ts";
import { explainEnd } from "./explain-end.ts";
import { historyOf, type TimelineEntry } from "./history.ts";
import { waitForChange } from "./long-poll.ts";
import { paymentsOf } from "./payments.ts";
import { printProvenance } from "./provenance-fields.ts";
import { describeEarlierSave } from "./result.ts";
import { showRoles } from "./roles.ts";
import { showGroup } from "./sweep-show.ts";
import { describeTotal, printTraining, trainingJson, withEarlierCurves } from "./training.ts";

/** The Python package sets this variable while it waits for a run, so that the log is not downloaded each time. */
const POLLING_ENV_VAR = "DEKUPER_POLLING";
/** Maximum number of workers to show in separate rows. */
const MAX_SHOWN_WORKERS = 32;

interface ShowFlags {
  readonly payments?: boolean;
  readonly metric?: string[];
  readonly csv?: boolean;
}

/** Handles `dekuper show [RUN]`: prints a run's state, cost, workers, metrics and timeline. */
const showRun: Handler<ShowFlags> = async (context, [text = ""], options) => {
  let listed = await findRun(await context.session(), text);
  if (options.csv) return exportCurves(context, listed, options.metric);
  if (await waitForChange(context, listed)) listed = await findRun(await context.session(), text);
  const run = await (await context.dekuper()).read(listed).withCurrentTrust();
  const session = sessionForConsumer(await context.session(), run.consumer);
  const { market, token } = session;
  const { local, supervisor, timeLimitAt, extendedSeconds } = run;
  context.progress.step("asking chain and provider");
  const isPolling = context.env[POLLING_ENV_VAR] !== undefined;
  const reader = session.dekuper.read(run, context.signal);
  const [details, names, { lines: payments, isComplete }, training, record] = await Promise.all([
    reader.details(),
    Promise.all(run.leases.map(async ({ node }) => (await market.node(node)).offer?.name ?? null)),
    paymentsOf(context, run, options.payments === true),
    reader.training(),
    reader.provenance({ isLocalOnly: isPolling }),
  ]);
  const { status, sites: statuses, endKind: kind, warmUntil, canResume } = details;
  const pace = paceOf({ run: details, statuses, now: Date.now() / 1000 });
  const { fields: paceFields = [], warning: overrun } = pace ? describePace(pace, token) : {};
  const warnings = [...details.warnings, ...(overrun ? [{ kind: "overrun", message: overrun }] : [])];
  const silent = details.silentSites.map((site) => names[site] ?? "a provider");
  const controllerAt = run.controller && (await market.node(run.controller.node));
  const funded = run.leases.flatMap((lease) => lease.fundedUntil ?? []);
  const fundedUntil = funded.length === 0 ? null : Math.min(...funded);
  const wording = { format: formatMoney, names: await providerNames(market, payments) };
  const history = historyOf(run, statuses);
  const { metric: wanted = [] } = options;
  // If the user asked for a metric by name, it is worth waiting for a slow provider.
  const isWorthAsking = statuses[0] !== undefined || (wanted.length > 0 && run.isActive);
  const own = await reader.curves({
    wanted,
    isLocalOnly: !isWorthAsking || isPolling,
    onWarning: (problem) => {
      context.progress.clear();
      context.out.warn(`The curves lack what is in the log: ${problem}`);
    },
  });
  const { curves: found } = await withEarlierCurves(context, session, training, own, {
    wanted,
    isLocalOnly: isPolling,
  });
  const figures = wanted.length === 0 ? found : selectMetrics(found, wanted);
  context.progress.clear();
  const timeline = [
    ...timelineOf(run, payments, (line) => describeStatementLine(line, token, wording)),
    ...history.moments,
  ].sort((one, other) => one.time - other.time);
  const folder = local?.folder && resultFolderOf(local.folder, run.id);
  const otherProject = otherProjectFolderOf(run);
  const result = status?.result;
  const ended = run.end?.ended ?? status?.ended;
  const [name, { error, advice, steps }, shortfall] = await Promise.all([
    context.out.json || text === runNameOrId(run) ? runNameOrId(run) : unambiguousRunName(session, run),
    explainEnd(context, details, { kind, canResume }),
    run.state === "running"
      ? readCommitments(market, run.consumer).then((account) => shortfallOfRunning(account, run.leases))
      : undefined,
  ]);
  const earlier = statuses.find((one) => one?.earlier)?.earlier;
  const needed = statuses.find(
    (one, site) => one?.earlier && !isEarlierSaveSuperseded(local?.launched ?? run, site, one),
  )?.earlier;
  return {
    json: {
      ...runJson(run),
      earlierSave: earlier ? { step: earlier.step ?? null } : null,
      snapshots: statuses.map((one) => one?.snapshot ?? null),
      outsideCopy: details.outsideCopy ?? null,
      warnings,
      leases: run.leases.map((lease, site) => ({ ...lease, provider: names[site] })),
      node: run.leases[0]?.node ?? null,
      provider: names[0] ?? null,
      fundedUntil,
      status: status ?? null,
      statement: result === undefined ? null : resultTypedData(market.network.deployment, result.statement),
      signature: result?.signature ?? null,
      payments,
      hasAllPayments: isComplete,
      timeline,
      folder: folder ?? null,
      follower: supervisor?.pid ?? null,
      ...metricsJson(figures),
      goodput: history.goodput ?? null,
      pace: pace ?? null,
      ended: ended ?? null,
      shortfall: shortfall ?? null,
      canResume,
      advice: advice ?? null,
      ...(run.end?.incidents && { incidents: run.end.incidents }),
      project: local?.origin.project ?? null,
      training: trainingJson(training),
      record: record ?? null,
    },
    print: (out) => {
      const amount = (value: bigint) => formatMoney(value, token);
      const restarts = (status?.attempt ?? 1) - 1;
      const prepaid = fundedUntil === null ? "" : `, prepaid until ${formatTime(fundedUntil)}`;
      printFields(out, [
        ["run", out.bold(run.name)],
        ["id", run.id],
        ["project", otherProject],
        ["allowance", run.allowance],
        [
          "state",
          `${formatRunState(out, { ...details, queue: undefined }, kind)}${describeStateDetail(run, status, ended)}`,
        ],
        ["error", error],
        ["cause", advice?.cause],
        ...run.leases.map(({ node }, site) => {
          const name = `${names[site] ?? "unnamed"} (${shortAddress(node)})`;
          return [
            "provider",
            run.leases.length === 1 ? name : `${name}: ${describeWorkerRange(run, site, status)}`,
          ] as const;
        }),
        ["gpu", gpusOfRun(local?.launched?.leases ?? [])],
        ...connectionFields(statuses, names, local?.launched?.spec.group),
        ["time limit", timeLimitAt === undefined || warmUntil ? undefined : formatTime(timeLimitAt)],
        ["extended", extendedSeconds > 0 ? `by ${formatSeconds(extendedSeconds)}` : undefined],
        ["restarts", restarts > 0 ? `${restarts}` : undefined],
        [
          "missing",
          silent.length > 0 ? `restarts and workers: no answer from ${silent.join(", ")}` : undefined,
        ],
        ["snapshot", snapshotField(statuses, kind === "succeeded")],
        ["at risk", isWorking(details) ? describeWorkAtRisk(run, statuses, Date.now() / 1000) : undefined],
        [
          "newer",
          statuses.some((one) => one?.newer && !hasSkippedCheckpoint(one))
            ? `files that no restart takes\n${out.typed(`dekuper fetch ${shortRunId(run)} --newer`)}`
            : undefined,
        ],
        ["previous checkpoint", needed && describeEarlierSave(out, needed, shortRunId(run))],
        [
          run.isActive ? "cost" : "paid",
          run.leases.length === 0
            ? undefined
            : `${amount(run.cost)}${run.isActive ? " so far," : ""} at ${amount(run.ratePerHour)} an hour${run.controller ? " plus its controller" : ""}${prepaid}`,
        ],
        ["total", describeTotal(training, token)],
        ...paceFields,
        ...history.fields,
        ["kept", warmUntil === undefined ? undefined : describeWarmMachine(run, warmUntil, token)],
        ["balance", shortfall && describeShortfall(shortfall, token)],
        ["internet", describeTraffic(status)],
        [
          "supervisor",
          supervisor?.pid
            ? `process ${supervisor.pid}`
            : isUnattended(run)
              ? "none: nobody copies its work, or replaces a lost provider"
              : undefined,
        ],
        ["controller", describeController(run, controllerAt?.offer?.name, token)],
        ["supervisor log", out.isVerbose ? supervisor?.logFile?.replace(homedir(), "~") : undefined],
        [
          local?.download === "done" ? "result" : "files so far",
          folder && existsSync(folder) ? displayPath(folder) : undefined,
        ],
      ]);
      const shape = { workers: status?.workers.length, isKept: warmUntil !== undefined };
      for (const text of describeIncidents(run.end?.incidents ?? [], shape)) out.warningParagraph(text);
      printConditions(out, run);
      const printed = run.conditions.map(describeCondition);
      for (const { message } of warnings.filter((warning) => !printed.includes(warning.message))) {
        out.line();
        out.warningParagraph(message);
      }
      printProvenance(out, record);
      printWorkers(out, status);
      printMetrics(out, figures, wanted.length || undefined);
      printTraining(out, training, token);
      out.line();
      printTable(
        out,
        [{ title: "TIME" }, { title: "WHAT", wraps: true }],
        timeline.map(({ time, words }) => [formatTime(time), words]),
      );
      if (!isComplete)
        out.line(out.dim("--payments adds each payment. It reads the chain's logs, which may take long."));
      const stop = run.isActive && otherProject === undefined ? [`dekuper stop ${name}`] : [];
      const more = [...(warmUntil ? [`dekuper shell ${name}`] : suggestedCommandsFor(run, name)), ...stop];
      out.next(...steps, ...extendCommandFor(out, pace, name), ...more);
    },
  };
};

/** Returns the range of workers that one provider hosts, such as `worker-0 to worker-3`. */
function describeWorkerRange({ leases }: RunOverview, site: number, status: RunStatus | undefined): string {
  const workers = status?.workers.length ?? leases.length;
  const ranks = ranksOfSite({ workers, providers: leases.length }, site);
  const [first = 0] = ranks;
  return ranks.length === 1 ? `worker-${first}` : `worker-${first} to worker-${ranks.at(-1)}`;
}

/** Describes the connections between a run's providers, with one row for each pair, or those of a replica to the other members. */
function connectionFields(
  statuses: readonly (RunStatus | undefined)[],
  names: readonly (string | null)[],
  group: TaskGroup | undefined,
): [string, string][] {
  const nameAt = (site: number) => names[site] || `provider ${site + 1}`;
  return statuses.flatMap((status, site) =>
    (status?.links ?? [])
      .filter((link) => group !== undefined || link.site > site)
      .map(({ site: other, isUp, sent, received, roundTripMs, problem }) => {
        const delay = roundTripMs === undefined ? "" : `, ${roundTripMs} ms`;
        const state = isUp ? `up${delay}` : `down${problem === undefined ? "" : `: ${problem}`}`;
        const isOver = [status, group ? undefined : statuses[other]].some(
          (one) => one?.phase === "ending" || one?.phase === "over",
        );
        const bytes = `${formatBytes(sent)} sent, ${formatBytes(received)} received`;
        const ends = group ? `to ${group.seats[other]?.name}` : `${nameAt(site)} to ${nameAt(other)}`;
        return ["link", `${ends}: ${isOver ? "" : `${state}; `}${bytes}`] as [string, string];
      }),
  );
}

/** Describes the task's traffic with the Internet. Returns undefined if it has no `network`. */
function describeTraffic(status: RunStatus | undefined): string | undefined {
  const { sent, received } = status?.traffic ?? {};
  if (sent === undefined || received === undefined) return undefined;
  return `${formatBytes(received)} received, ${formatBytes(sent)} sent`;
}

/** Prints a row for each worker, if there are several and the run was not stopped. Failed workers show the run's exit code. */
function printWorkers(out: Terminal, status: RunStatus | undefined): void {
  if (status === undefined || status.workers.length < 2) return;
  if (status.result?.statement.outcome === "Stopped") return;
  const exitCode = status.result?.statement.exitCode;
  const codeOf = (state: WorkerState) => {
    if (exitCode === undefined || state === "lost" || state === "unknown") return "-";
    // Beside a failed worker, one that has merely ended may have been killed.
    return state === "failed" || exitCode === 0 ? `${exitCode}` : "-";
  };
  const shown = status.workers.slice(0, MAX_SHOWN_WORKERS);
  out.line();
  printTable(
    out,
    [{ title: "WORKER" }, { title: "STATE" }, { title: "EXIT CODE", right: true }],
    shown.map((state, rank) => [`worker-${rank}`, paintWorkerState(out, state), codeOf(state)]),
  );
  const others = status.workers.slice(MAX_SHOWN_WORKERS);
  if (others.length > 0) out.line(out.dim(`and ${others.length} more: ${formatStateCounts(others)}`));
}

/** Counts the workers in each state, as in `30 running, 2 lost`. */
function formatStateCounts(states: readonly WorkerState[]): string {
  const counts = new Map<WorkerState, number>();
  for (const state of states) counts.set(state, (counts.get(state) ?? 0) + 1);
  return [...counts].map(([state, count]) => `${count} ${state}`).join(", ");
}

function paintWorkerState(out: Terminal, state: WorkerState): string {
  if (state === "running") return out.paint("cyan", state);
  return state === "failed" || state === "lost" ? out.paint("red", state) : state;
}

function timelineOf(
  run: RunOverview,
  payments: readonly PaymentLine[],
  words: (line: PaymentLine) => string,
): TimelineEntry[] {
  const count = run.leases.length;
  if (count === 0) return [{ time: run.startedAt, words: "Submitted the task" }];
  const whom = count === 1 ? "The provider" : "The providers";
  const ends = {
    completed: `${whom} delivered the result`,
    left: `${whom} ended the run without a result`,
  };
  const end = run.state === "completed" || run.state === "left" ? ends[run.state] : undefined;
  const endedAt = payments.at(-1)?.time ?? run.endedAt; // a short run costs at least the minimum charge
  return [
    { time: run.orderedAt, words: count === 1 ? "Launched" : `Launched on ${count} providers` },
    ...payments.map((line) => ({ time: line.time, words: words(line) })),
    ...(end === undefined || endedAt === undefined ? [] : [{ time: endedAt, words: end }]),
  ];
}

/** Returns the text that follows a run's state: how the run ended, or what it is doing. */
function describeStateDetail(
  run: RunOverview,
  status: RunStatus | undefined,
  ended: EndReason | undefined,
): string {
  const { end, phase, local } = run;
  if (phase === "waiting" || phase === "replacing") {
    const { refusal, isPreempted, awaited = "a free provider" } = local?.wait ?? {};
    const why = refusal ? `. ${describeWait(refusal, Date.now() / 1000)}` : "";
    if (isPreempted) return ` a provider that preempted the run${why}`;
    return `${phase === "waiting" ? ` for ${awaited}` : " a provider"}${why}`;
  }
  // The description of an ordinary stop would only repeat the state.
  if (phase === "ended" && end?.kind === "stopped" && ended?.by === "command" && status?.left === undefined)
    return "";
  if (phase === "ended" && end?.words === endRuleOf("succeeded").words) return "";
  if (end?.outcome === undefined && (status?.result ?? status?.left) !== undefined)
    return `. ${describeEnd({ ...status, ended })}`;
  if (end?.words) return `. ${end.words}`;
  if (phase !== "running" && phase !== "moving") return ended === undefined ? "" : `. ${describeStop(ended)}`;
  if (status === undefined) return ", but its details did not arrive in time";
  if (status.pause !== undefined) return ": paused, to move to another provider";
  if (status.startedAt === undefined) return `: ${status.phase}`;
  return phase === "running" ? ` for ${formatSeconds(Date.now() / 1000 - status.startedAt)}` : "";
}

const isWorking = ({ state, phase }: RunOverview): boolean =>
  state === "running" && (phase === "running" || phase === "moving" || phase === "replacing");

/** Suggests the extension that lets a run finish. In a terminal, `extend` asks before it raises the budget. */
function extendCommandFor(out: Terminal, pace: Pace | undefined, name: string): string[] {
  const { extendSeconds, raisedBudget } = pace?.overrun ?? {};
  if (extendSeconds === undefined) return [];
  const consent = raisedBudget === undefined || out.isInteractive ? "" : " --yes";
  return [`dekuper extend ${name} ${formatSeconds(extendSeconds).replace(" ", "")}${consent}`];
}

function suggestedCommandsFor(run: RunOverview, name: string): string[] {
  if (run.isActive) return [isUnattended(run) ? `dekuper attach ${name}` : `dekuper logs ${name} -f`];
  if (run.state === "completed" && run.local?.download !== "done") return [`dekuper fetch ${name}`];
  return [...(run.leases.length === 0 || run.isSuperseded ? [] : [`dekuper logs ${name}`]), "dekuper list"];
}

const showRunOrGroup = orGroup(showRun, (context, group, ...rest) =>
  group.lead ? showRoles(context, group) : showGroup(context, group, ...rest),
);

export const show: Handler<ShowFlags> = (context, args, options) => {
  const [one = "", other = ""] = args;
  if (other === "") return showRunOrGroup(context, args, options);
  if (options.csv || options.payments)
    throw new DekuperError("USAGE", "--csv and --payments go with one run.");
  return compareRuns(context, [one, other], options.metric ?? []);
};

/** After a success, the snapshot is worth a line only if it is older than the result. */
function snapshotField(
  statuses: Parameters<typeof describeSnapshot>[0],
  hasSucceeded: boolean,
): string | undefined {
  const snapshot = describeSnapshot(statuses, Date.now() / 1000);
  if (statuses.some(hasSkippedCheckpoint)) return `${snapshot ?? "none"}; the final checkpoint was skipped`;
  return hasSucceeded ? undefined : snapshot;
}
