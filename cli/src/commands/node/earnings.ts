import type { TokenInfo } from "@dekuper/client/internal/account";
import type { Earning } from "@dekuper/node";
import { DekuperError, earningsCsv, groupEarnings, isDekuperError, sumEarnings } from "@dekuper/protocol";
import { type DateRangeFlags, readDateRange } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { formatAmount, formatMoney } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { loadDaemon } from "./daemon.ts";
import { loadOwnNode } from "./own-node.ts";

const GROUP_BY_FIELDS = ["day", "model", "consumer"] as const;
type GroupByField = (typeof GROUP_BY_FIELDS)[number];

interface Options extends DateRangeFlags {
  readonly config: string;
  readonly by?: string;
  readonly csv?: boolean;
}

/** `dekuper node earnings`: reports earnings from the daemon's own records, without scanning the chain's event logs. */
export const earnings: Handler<Options> = async (context, _, options) => {
  const { readEarnings } = await loadDaemon();
  const group = GROUP_BY_FIELDS.find((name) => name === options.by);
  if (options.by !== undefined && group === undefined)
    throw new DekuperError(
      "USAGE",
      `--by: got ${JSON.stringify(options.by)}, expected day, model or consumer.`,
    );
  const { from = 0, until = Number.MAX_SAFE_INTEGER } = readDateRange(options);
  const node = await loadOwnNode(context, options.config);
  const market = await node.market();
  const [token, paid] = await Promise.all([
    market.token(),
    market.node(node.address).then(
      (found) => found.paid,
      (error: unknown) => (isDekuperError(error, "NOT_FOUND") ? 0n : Promise.reject(error)),
    ),
  ]);
  const lines = readEarnings(node.config.stateDir, { from, until });
  const total = sumEarnings(lines);
  const isAll = options.from === undefined && options.to === undefined;
  const unrecorded = isAll && paid > total.earned + total.fee ? paid - total.earned - total.fee : 0n;
  return {
    json: { lines, ...total, unrecorded, token },
    print: (out) => {
      if (options.csv === true)
        return void out.streams.stdout.write(earningsCsv(lines, group ? [group] : GROUP_BY_FIELDS, token));
      if (lines.length === 0) out.line(`The node has recorded no pay${isAll ? " yet" : " for these days"}.`);
      else printEarningsTable(out, lines, group ?? "day", token);
      if (unrecorded > 0n)
        out.paragraph(
          `The chain shows ${formatAmount(unrecorded, token)} more, which the daemon has no record of.`,
        );
      out.line(out.dim("A run is paid at its end, and at least once an hour."));
      out.next(
        node.command(
          lines.length === 0 ? "why" : `earnings --by ${group === "model" ? "consumer" : "model"}`,
        ),
      );
    },
  };
};

function printEarningsTable(
  out: Terminal,
  lines: readonly Earning[],
  group: GroupByField,
  token: TokenInfo,
): void {
  const sums = groupEarnings(lines, [group]).map((sum) => ({ ...sum, name: sum[group] }));
  if (group !== "day") sums.sort((one, other) => Number(other.earned - one.earned));
  printTable(
    out,
    [
      { title: group === "day" ? "DAY (UTC)" : group.toUpperCase() },
      { title: "GPU HOURS", right: true, spare: 1 },
      { title: "EARNED", right: true },
      { title: "FEE", right: true, spare: 2 },
    ],
    [...sums, { name: "total", ...sumEarnings(lines) }].map(({ name, gpuSeconds, earned, fee }) => [
      name,
      ...[(gpuSeconds / 3600).toFixed(2), formatMoney(earned, token), formatMoney(fee, token)],
    ]),
  );
}
