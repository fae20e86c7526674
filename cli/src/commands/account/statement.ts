import type { RunOverview } from "@dekuper/client";
import {
  type AccountStatement,
  allowanceLabelsOf,
  describeStatementLine,
  type Period,
  readGiver,
  type Spending,
  senderOf,
  spendingCsv,
  spendingOf,
  statementCsv,
  type TokenInfo,
  withOwnTransfers,
} from "@dekuper/client/internal/account";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { type DateRangeFlags, readAddress, readDateRange } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { formatAmount, formatTime, shortId } from "../../output/format.ts";
import { printFields, printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { shortRunId, withAllowancePrefix } from "../../runs/find-run.ts";
import { formatRunState, runJson } from "../../runs/run-view.ts";
import { providerNames } from "./provider-names.ts";

interface Options extends DateRangeFlags {
  readonly csv?: boolean;
  readonly byRun?: boolean;
}

/** `dekuper account statement [ADDRESS]`: lists an account's payments over a period. */
export const statement: Handler<Options> = async (context, [text = ""], { csv = false, byRun, ...days }) => {
  const period = readDateRange(days);
  if (byRun && text !== "")
    throw new DekuperError("USAGE", "--by-run goes without an address.", {
      hint: "Only an account's key finds its allowances and the names of its runs.",
    });
  if (byRun) return spendingByRun(context, period, csv);
  const own = text === "" ? await context.session() : undefined;
  const market = own?.market ?? (await context.readMarket());
  const address = own?.key.account.address ?? readAddress(text, "address");
  const [onChain, token] = await Promise.all([
    market.statement(address, period, context.scan).catch(rethrowWithRpcHint),
    market.token(),
  ]);
  const names = await providerNames(market, context.out.json ? [] : onChain.lines);
  const listed = (await own?.dekuper.listBilled()) ?? [];
  const found = own
    ? withOwnTransfers(onChain, {
        keys: own.dekuper.account.signers.map(({ key }) => key.account.address),
        allowances: allowanceLabelsOf(await own.dekuper.allowances.list(), listed),
        giver: (await readGiver(senderOf(market), address))?.giver,
      })
    : onChain;
  const spending = spendingOf(listed, period);
  const ids = new Set(spending.flatMap(({ runs }) => runs.map(({ id }) => id)));
  const runs = listed.filter(({ id }) => ids.has(id));
  // Runs that reuse a kept machine share one order, so its payments are listed under the newest of those runs.
  const byTask = new Map(
    listed.toReversed().flatMap((run) => run.tasks.map(({ taskId }) => [taskId, run] as const)),
  );
  const runNames = [...byTask].map(([taskId, { name }]) => [taskId, name] as const);
  return {
    json: { ...found, token, ...(own && { runs: runs.map(runJson), spending }) },
    print: (out) => {
      if (csv) out.streams.stdout.write(statementCsv(found, token, own && new Map([...runNames, ...names])));
      else
        printStatement(out, found, token, {
          names,
          byTask,
          printRuns: runs.length === 0 ? undefined : () => printSpending(out, spending, listed, token),
        });
    },
  };
};

/** Implements `--by-run`: totals the cost per run and allowance, without reading the chain's event logs. */
async function spendingByRun(context: CommandContext, period: Period, csv: boolean): Promise<CommandResult> {
  const { dekuper, token } = await context.session();
  const listed = await dekuper.listBilled();
  const spending = spendingOf(listed, period);
  return {
    json: { period, spending, token },
    print: (out) => {
      if (csv) return void out.streams.stdout.write(spendingCsv(spending, token));
      if (spending.length === 0) return out.line("There were no runs.");
      printSpending(out, spending, listed, token);
      out.next("dekuper account statement --by-run --csv");
    },
  };
}

function printStatement(
  out: Terminal,
  { account, opening, closing, lines, totals }: AccountStatement,
  token: TokenInfo,
  {
    names,
    byTask,
    printRuns,
  }: {
    readonly names: ReadonlyMap<Address, string>;
    readonly byTask: ReadonlyMap<string, RunOverview>;
    readonly printRuns: (() => void) | undefined;
  },
): void {
  const amount = (value: bigint) => formatAmount(value, token);
  const runOf = (taskId: string): string => {
    const run = byTask.get(taskId);
    return run === undefined ? `run ${shortId(taskId)}` : `${run.name}, run ${shortId(run.taskId)}`;
  };
  printFields(out, [
    ["account", out.bold(account)],
    ["before", amount(opening)],
  ]);
  out.line();
  if (lines.length === 0) out.line("There were no payments.");
  else
    printTable(
      out,
      [{ title: "TIME" }, { title: "CHANGE", right: true }, { title: "WHAT", wraps: true }],
      lines.map((line) => [
        formatTime(line.time),
        `${line.change > 0n ? "+" : ""}${amount(line.change)}`,
        `${describeStatementLine(line, token, { names })}${"taskId" in line ? ` (${runOf(line.taskId)})` : ""}`,
      ]),
    );
  if (printRuns !== undefined) out.line();
  printRuns?.();
  if (lines.length === 0) return;
  out.line();
  const kinds = Object.entries(totals).filter(([, total]) => total !== 0n);
  printFields(out, [
    ...kinds.map(([kind, total]) => {
      const label = kind === "moved" ? `moved ${total < 0n ? "out" : "in"}` : kind;
      return [label, amount(total < 0n ? -total : total)] as const;
    }),
    ["balance", out.bold(amount(closing))],
  ]);
  out.next("dekuper account statement --csv");
}

/**
 * Prints the cost of each run and allowance. A run's cost can exceed its listed payments, because providers only claim
 * payment about once an hour.
 */
function printSpending(
  out: Terminal,
  spending: readonly Spending[],
  listed: readonly RunOverview[],
  token: TokenInfo,
): void {
  const byId = new Map(listed.map((run) => [run.id, run]));
  printTable(
    out,
    [{ title: "RUN" }, { title: "ID" }, { title: "STATE" }, { title: "COST", right: true }],
    spending.flatMap(({ runs }) =>
      runs.map(({ id, cost }) => {
        const run = byId.get(id) as RunOverview;
        return [
          withAllowancePrefix(run),
          shortRunId(run),
          formatRunState(out, run),
          formatAmount(cost, token),
        ];
      }),
    ),
  );
  out.line();
  const all = {
    allowance: "(total)",
    runs: spending.flatMap(({ runs }) => runs),
    cost: spending.reduce((sum, { cost }) => sum + cost, 0n),
  };
  if (spending.every(({ allowance }) => allowance === null)) {
    printFields(out, [["total", out.bold(formatAmount(all.cost, token))]]);
    return;
  }
  printTable(
    out,
    [{ title: "ALLOWANCE" }, { title: "RUNS", right: true }, { title: "COST", right: true }],
    [...spending, all].map(({ allowance, runs, cost }) => [
      allowance ?? "(your own)",
      `${runs.length}`,
      formatAmount(cost, token),
    ]),
  );
}

function rethrowWithRpcHint(cause: unknown): never {
  if (!isDekuperError(cause, "RPC_UNAVAILABLE")) throw cause;
  const hint =
    "What was read is kept. If the RPC has pruned old logs, give a later --from, or another RPC in DEKUPER_RPC_URL.";
  throw new DekuperError(cause.code, cause.message, { details: cause.details, hint, cause });
}
