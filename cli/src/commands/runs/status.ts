import type { RunOverview } from "@dekuper/client";
import type { ExpiringVolume, UnfetchedResult } from "@dekuper/client/internal/results";
import { formatCount } from "@dekuper/client/internal/tasks";
import { type Alert, type DekuperError, isDekuperError, type Token } from "@dekuper/protocol";
import { stateFolder } from "../../base/folders.ts";
import { isInstalled } from "../../base/optional-packages.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { knownMarkets, LOCAL_MARKET_NAME, readDefaultMarket } from "../../context/known-markets.ts";
import { formatMoney } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { findExpiringVolumes, printExpiringVolumes } from "../../runs/expiring-volumes.ts";
import {
  otherProjectFolderOf,
  projectColumnFor,
  shortRunId,
  withAllowancePrefix,
} from "../../runs/find-run.ts";
import { groupNameOrId } from "../../runs/member-table.ts";
import { rentedGpusOf } from "../../runs/rented-gpus.ts";
import { formatRunState, printConditions, runJson } from "../../runs/run-view.ts";
import { printStrandedRuns } from "../../runs/unattended.ts";
import { fetchCommandsFor, printUnfetched, unfetchedJson } from "../../runs/unfetched.ts";
import { localMarketHandlerLoader } from "../plugins.ts";

type ActiveRun = RunOverview & { readonly gpu: string | undefined; readonly alerts?: readonly Alert[] };

interface ActiveRuns {
  readonly runs: readonly ActiveRun[];
  readonly unfetched?: readonly UnfetchedResult[];
  readonly volumes?: readonly ExpiringVolume[];
  readonly token?: Token;
  /** Set if the market could not be read, so that runs may be billed although none is listed. */
  readonly problem?: DekuperError;
}

/** How many of the newest runs to search for unfetched results, besides all that are unfinished or managed. */
const SEARCHED_RUNS = 50;
/** A silent provider must not hold the command up. */
const ALERTS_TIMEOUT_MS = 3_000;
const NO_LOCAL_MARKET = { isRunning: false, providers: [], parts: [] };

/** `dekuper status`: shows the local market, if there is one, the active runs, the unfetched results and the volumes that will expire. The exit code is about the local market only. */
export const status: Handler<{ state?: string }> = async (context, args, options) => {
  const [local, { runs, unfetched = [], volumes = [], token, problem }] = await Promise.all([
    readLocalMarket(context, args, options),
    readActiveRuns(context),
  ]);
  const market = (local?.json ?? NO_LOCAL_MARKET) as object;
  return {
    json: {
      ...market,
      runs: problem ? null : runs.map((run) => ({ ...runJson(run), alerts: run.alerts })),
      unfetched: unfetched.map(unfetchedJson),
      volumes,
      problem: problem?.toJSON() ?? null,
    },
    exitCode: local?.exitCode ?? 0,
    print: (out) => {
      const hasLocalMarket = "network" in market;
      if (hasLocalMarket) {
        local?.print(out);
        out.line();
      }
      if (problem !== undefined)
        out.warningParagraph(`Could not check whether runs are being billed. ${problem.message}`);
      else if (token !== undefined && runs.length > 0) printActiveRuns(out, runs, token);
      else if (hasLocalMarket) out.line("No runs are being billed.");
      else if (token === undefined && local !== undefined) local.print(out);
      else out.line("Nothing runs.");
      printUnfetched(out, unfetched);
      printExpiringVolumes(out, volumes);
      if (knownMarkets(stateFolder(context.env)).length > 1)
        out.paragraph("You have joined several markets. --market NAME shows your runs on another.");
      const own = runs.find((run) => otherProjectFolderOf(run) === undefined);
      const stop = own ? [`dekuper stop ${groupNameOrId(own)}`] : [];
      if (runs.length + unfetched.length > 0)
        out.next(...fetchCommandsFor(unfetched), ...stop, "dekuper list");
    },
  };
};

/** Returns undefined for an installed command, which lacks the local market's package. */
async function readLocalMarket(...call: Parameters<typeof status>): Promise<CommandResult | undefined> {
  if (!isInstalled("@dekuper/devnet")) return undefined;
  const handler = await localMarketHandlerLoader("status")();
  return (handler as typeof status)(...call);
}

async function readActiveRuns(context: CommandContext): Promise<ActiveRuns> {
  const { options, env } = context;
  try {
    const session = await context.session();
    const listed = await session.dekuper.listSelected({ newest: SEARCHED_RUNS });
    const active = listed.filter(
      ({ isActive, phase, conditions }) => isActive || (phase === "delivering" && conditions.length > 0),
    );
    const runs = active.map(async (run) => {
      const reader = session.dekuper.read(run, AbortSignal.timeout(ALERTS_TIMEOUT_MS));
      const [rented, alerts] = await Promise.all([
        waitingSweepOf(run) ? undefined : rentedGpusOf(session, run),
        run.phase === "running" ? reader.alerts() : [],
      ]);
      return { ...run, gpu: rented?.total, alerts };
    });
    const [unfetched, volumes] = await Promise.all([
      session.dekuper.findUnfetched(listed, context.signal),
      findExpiringVolumes(context),
    ]);
    return { runs: await Promise.all(runs), unfetched, volumes, token: session.token };
  } catch (problem) {
    if (!isDekuperError(problem) || context.signal.aborted) throw problem;
    const hasNoMarket =
      problem.code === "NETWORK_UNKNOWN" &&
      (options.network || env.DEKUPER_NETWORK || readDefaultMarket(stateFolder(env)) || LOCAL_MARKET_NAME) ===
        LOCAL_MARKET_NAME;
    return hasNoMarket ? { runs: [] } : { runs: [], problem };
  }
}

/** Returns the id of a waiting trial's sweep, whose waiting trials share a row. */
const waitingSweepOf = ({ phase, local }: RunOverview): string | undefined =>
  phase === "waiting" && !local?.trial?.replica ? local?.trial?.sweepId : undefined;

export function printActiveRuns(out: Terminal, runs: readonly ActiveRun[], token: Token): void {
  const rateOf = ({ leases }: RunOverview): bigint =>
    leases.reduce((sum, { state, ratePerHour }) => (state === "running" ? sum + ratePerHour : sum), 0n);
  const project = projectColumnFor(runs);
  printTable(
    out,
    [
      { title: "RUN" },
      ...project.column,
      { title: "ID", spare: 3 },
      { title: "STATE" },
      { title: "GPU", spare: 1 },
      { title: "PER HOUR", right: true },
      { title: "SO FAR", right: true, spare: 2 },
    ],
    [...Map.groupBy(runs, (run) => waitingSweepOf(run) ?? run).values()].map((alike) => {
      const run = alike.at(-1) as ActiveRun;
      return [
        withAllowancePrefix(run, alike.length > 1 ? run.sweep : run.name),
        ...project.cellOf(run),
        alike.length > 1 ? `${formatCount(alike.length)} runs` : shortRunId(run),
        formatRunState(out, run),
        run.gpu ?? "-",
        formatMoney(rateOf(run), token),
        formatMoney(run.cost, token),
      ];
    }),
  );
  // The trials of a managed sweep share one controller.
  const controllers = new Map(
    runs.flatMap(({ controller }) =>
      controller && !controller.isGone ? [[controller.taskId, controller.ratePerHour] as const] : [],
    ),
  );
  const total = [...runs.map(rateOf), ...controllers.values()].reduce((sum, rate) => sum + rate, 0n);
  out.line();
  out.line(
    `You are paying ${out.bold(formatMoney(total, token))} an hour${controllers.size > 0 ? ", including controllers" : ""}.`,
  );
  for (const run of runs) {
    printConditions(out, run, withAllowancePrefix(run));
    for (const { message } of run.alerts ?? []) {
      out.line();
      out.warningParagraph(`${withAllowancePrefix(run)}: ${message}`);
    }
  }
  printStrandedRuns(out, runs);
}
