import { lineWords, type RunOverview, type Statement, statementCsv, type TokenInfo } from "@dekuper/client";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { type Days, readAddress, readDays } from "../arguments.ts";
import { formatAmount, formatTime, shortId } from "../output/format.ts";
import { printFields, printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";
import { idOf } from "../running/find-run.ts";
import { runJson, stateOf } from "../running/run-view.ts";
import { providerNames } from "./provider-names.ts";

interface Options extends Days {
  readonly csv?: boolean;
}

/** `dekuper account statement [ADDRESS]` */
export const statement: Handler<Options> = async (context, [text = ""], { csv = false, ...days }) => {
  const period = readDays(days);
  const own = text === "" ? await context.session() : undefined;
  const market = own?.market ?? (await context.readMarket());
  const address = own?.key.account.address ?? readAddress(text, "address");
  const [found, token] = await Promise.all([
    market.statement(address, period, context.scan).catch(withHint),
    market.token(),
  ]);
  const names = await providerNames(market, context.out.json ? [] : found.lines);
  const listed = (await own?.dekuper.list()) ?? [];
  const { from = 0, until: to = Number.POSITIVE_INFINITY } = period;
  const runs = listed.filter(
    ({ tasks, startedAt, endedAt = to }) => tasks.length > 0 && startedAt < to && endedAt >= from,
  );
  // The payments of a kept machine are for all its runs, and go by the newest.
  const byTask = new Map(
    listed.toReversed().flatMap((run) => run.tasks.map(({ taskId }) => [taskId, run] as const)),
  );
  const runNames = [...byTask].map(([taskId, { name }]) => [taskId, name] as const);
  return {
    json: { ...found, token, ...(own && { runs: runs.map(runJson) }) },
    print: (out) => {
      if (csv) out.streams.stdout.write(statementCsv(found, token, own && new Map([...runNames, ...names])));
      else print(out, found, token, { names, byTask, runs });
    },
  };
};

function print(
  out: Terminal,
  { account, opening, closing, lines, totals }: Statement,
  token: TokenInfo,
  {
    names,
    byTask,
    runs,
  }: {
    readonly names: ReadonlyMap<Address, string>;
    readonly byTask: ReadonlyMap<string, RunOverview>;
    readonly runs: readonly RunOverview[];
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
  if (lines.length === 0) {
    out.line("There were no payments.");
    printRuns(out, runs, token);
    return;
  }
  printTable(
    out,
    [{ title: "TIME" }, { title: "CHANGE", right: true }, { title: "WHAT", wraps: true }],
    lines.map((line) => [
      formatTime(line.time),
      `${line.change > 0n ? "+" : ""}${amount(line.change)}`,
      `${lineWords(line, token, { names })}${"taskId" in line ? ` (${runOf(line.taskId)})` : ""}`,
    ]),
  );
  printRuns(out, runs, token);
  out.line();
  const kinds = Object.entries(totals).filter(([, total]) => total !== 0n);
  printFields(out, [
    ...kinds.map(([kind, total]) => [kind, amount(total < 0n ? -total : total)] as const),
    ["balance", out.bold(amount(closing))],
  ]);
  out.next("dekuper account statement --csv");
}

/** Providers claim their pay about once an hour, so a run may have cost more than its payments say. */
function printRuns(out: Terminal, runs: readonly RunOverview[], token: TokenInfo): void {
  if (runs.length === 0) return;
  out.line();
  printTable(
    out,
    [{ title: "RUN" }, { title: "ID" }, { title: "STATE" }, { title: "COST SO FAR", right: true }],
    runs.toReversed().map((run) => [run.name, idOf(run), stateOf(out, run), formatAmount(run.cost, token)]),
  );
}

function withHint(cause: unknown): never {
  if (!isDekuperError(cause, "RPC_UNAVAILABLE")) throw cause;
  const hint =
    "What was read is kept. If the RPC has pruned old logs, give a later --from, or another RPC in DEKUPER_RPC_URL.";
  throw new DekuperError(cause.code, cause.message, { details: cause.details, hint, cause });
}
