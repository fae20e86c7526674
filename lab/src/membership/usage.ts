/** Reads what each member has spent, and what each node has earned. Amounts are base units. */

import { costSoFarOf, type Market, type RunSummary, readNodes } from "@dekuper/client/internal/market";
import type { Address } from "viem";
import type { Lab } from "../founder/lab-folder.ts";
import { AllowanceTree } from "./allowance-tree.ts";
import { type GasQuota, quotaOf } from "./gas-policy.ts";
import { findEntry, unixNow } from "./roster.ts";
import { readMembership, type Status, statusOf } from "./status.ts";

export interface Usage {
  readonly name: string;
  readonly address: Address;
  readonly status: Status | "replaced";
  /** Orders, so a run that has moved counts twice. */
  readonly runs: number;
  readonly running: number;
  readonly gas: GasQuota;
}

/** Includes the member's allowances and managed runs. */
export interface MemberUsage extends Usage {
  readonly balance: bigint;
  readonly spent: bigint;
  /** The credits that it gets each month, or 0. */
  readonly monthly: bigint;
}

export interface NodeUsage extends Usage {
  readonly owner: Address | undefined;
  readonly earned: bigint;
}

const sum = (amounts: readonly bigint[]): bigint => amounts.reduce((total, one) => total + one, 0n);

const count = (runs: readonly Pick<RunSummary, "state">[]): Pick<Usage, "runs" | "running"> => ({
  runs: runs.length,
  running: runs.filter(({ state }) => state === "running").length,
});

export async function readUsage(
  lab: Lab,
  market: Market,
): Promise<{ members: MemberUsage[]; nodes: NodeUsage[] }> {
  const [{ roster, endorsed }, head] = await Promise.all([readMembership(lab, market), market.head()]);
  const rowsOf = (kind: "member" | "node") =>
    roster.entries
      .filter((entry) => entry.kind === kind)
      .sort((one, other) => one.name.localeCompare(other.name))
      .map((entry) => {
        const { name, address, owner } = entry;
        const found = statusOf(entry, endorsed);
        const isReplaced = found === "removed" && findEntry(roster, name) !== entry;
        const status: Usage["status"] = isReplaced ? "replaced" : found;
        return { name, address, owner, status, gas: quotaOf(entry, lab.isEmbedded, unixNow()) };
      });
  const members: MemberUsage[] = [];
  const orders = new Map<string, RunSummary>();
  for (const { owner: _, ...row } of rowsOf("member")) {
    const { balance, runs } = await readAccounts(market, row.address);
    for (const run of runs) orders.set(run.taskId, run);
    const spent = sum(runs.map((run) => costSoFarOf(run, Number(head.timestamp))));
    const monthly = BigInt(findEntry(roster, row.address)?.monthly ?? 0);
    members.push({ ...row, balance, spent, monthly, ...count(runs) });
  }
  const leases = Map.groupBy(
    [...orders.values()].flatMap((run) => run.leases),
    ({ node }) => node,
  );
  const rows = rowsOf("node");
  const registered = await readNodes(
    market,
    rows.map(({ address }) => address),
  );
  const nodes = rows.map((row) => ({
    ...row,
    earned: registered.find(({ address }) => address === row.address)?.paid ?? 0n,
    ...count(leases.get(row.address) ?? []),
  }));
  return { members, nodes };
}

/** A year of managed runs leaves hundreds of allowances, and RPCs limit their batches. */
const ACCOUNTS_AT_ONCE = 10;

async function readAccounts(
  market: Market,
  member: Address,
): Promise<{ balance: bigint; runs: RunSummary[] }> {
  const accounts = [member, ...(await new AllowanceTree(market).all(member))];
  const read = (account: Address) => Promise.all([market.funds(account), market.runs(account)]);
  const found: Awaited<ReturnType<typeof read>>[] = [];
  while (accounts.length > 0)
    found.push(...(await Promise.all(accounts.splice(0, ACCOUNTS_AT_ONCE).map(read))));
  return { balance: sum(found.map(([{ free }]) => free)), runs: found.flatMap(([, runs]) => runs) };
}
