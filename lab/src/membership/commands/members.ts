import { createMarket } from "@dekuper/client";
import { formatNumber, type Token } from "@dekuper/protocol";
import {
  type Column,
  formatCoin,
  formatCount,
  type Handler,
  logStoreOf,
  plural,
  printTable,
  stateFolder,
  type Terminal,
} from "../../../../cli/src/plugin-api.ts";
import { findLab } from "../../founder/lab-folder.ts";
import { MIN_FOUNDER_ORDERS } from "../gas-policy.ts";
import { stateOf } from "../invitations.ts";
import { founderShortError, readGasSupply } from "../refills.ts";
import { readRoster, unixNow } from "../roster.ts";
import { type MemberUsage, type NodeUsage, readUsage, type Usage } from "../usage.ts";

/** `dekuper market members`: lists a lab's members and nodes, with their use. */
export const members: Handler = async (context) => {
  const lab = await findLab(context);
  const { ownNetwork: network } = lab;
  const { address } = lab.key.account;
  const market = createMarket({ network, logStore: logStoreOf(stateFolder(context.env), network) });
  context.progress.step("reading the members' runs");
  const [usage, supply, { symbol, decimals }] = await Promise.all([
    readUsage(lab, market),
    readGasSupply(market, address),
    market.token(),
  ]);
  const currency = { symbol, decimals };
  const open = readRoster(lab.folder).invitations.filter((one) => stateOf(one, unixNow()) === "open").length;
  const isShort = supply.coin < BigInt(MIN_FOUNDER_ORDERS) * supply.perOrder;
  return {
    json: { ...usage, openInvitations: open, founder: { address, coin: supply.coin, isShort }, currency },
    print: (out) => {
      printMembers(out, usage.members, currency);
      out.line();
      printNodes(out, usage.nodes, currency);
      out.line();
      out.paragraph(`Amounts are in ${symbol}. GAS is the share of the 30-day cap that is used.`, "gray");
      if (open > 0)
        out.paragraph(`\`dekuper market invite --list\` shows ${plural(open, "open invitation")}.`);
      for (const { name, status, gas } of [...usage.members, ...usage.nodes])
        if (status === "active" && gas.used >= gas.cap)
          out.warningParagraph(
            `${name} has reached the cap on gas. \`dekuper market issue 0 ${name} --coin AMOUNT\` sends more.`,
          );
      if (isShort) {
        const { message, hint } = founderShortError(lab, supply);
        out.warningParagraph(`Refills have stopped. ${message} ${hint}`);
      } else if (!lab.isEmbedded)
        out.paragraph(`${formatCoin(supply.coin, network)} remain for gas at ${address}.`);
    },
  };
};

const USE_COLUMNS: readonly Column[] = [
  { title: "RUNS", right: true, spare: 1 },
  { title: "RUNNING", right: true, spare: 2 },
  { title: "GAS", right: true, spare: 3 },
];

const useCells = ({ runs, running, gas }: Usage): string[] => [
  formatCount(runs),
  formatCount(running),
  `${Math.floor((100 * gas.used) / gas.cap)}%`,
];

function printMembers(out: Terminal, rows: readonly MemberUsage[], token: Token): void {
  const hasMonthly = rows.some(({ monthly }) => monthly > 0n);
  if (rows.length === 0)
    out.paragraph("No members yet: `dekuper market invite --name NAME --credits 100` invites one.");
  else
    printTable(
      out,
      [
        { title: "MEMBER" },
        { title: "STATUS" },
        { title: "BALANCE", right: true },
        { title: "SPENT", right: true },
        ...(hasMonthly ? [{ title: "MONTHLY", right: true }] : []),
        ...USE_COLUMNS,
      ],
      rows.map((row) => [
        row.name,
        row.status,
        formatNumber(row.balance, token),
        formatNumber(row.spent, token),
        ...(hasMonthly ? [row.monthly > 0n ? formatNumber(row.monthly, token) : "-"] : []),
        ...useCells(row),
      ]),
    );
}

function printNodes(out: Terminal, rows: readonly NodeUsage[], token: Token): void {
  if (rows.length === 0) out.paragraph("No nodes yet: `dekuper market invite --node` invites a workstation.");
  else
    printTable(
      out,
      [{ title: "NODE" }, { title: "STATUS" }, { title: "EARNED", right: true }, ...USE_COLUMNS],
      rows.map((row) => [row.name, row.status, formatNumber(row.earned, token), ...useCells(row)]),
    );
}
