import { type Address, type Hex, isAddressEqual, pad } from "viem";
import { type MarketEvent, topicOf } from "../chain/events.ts";
import type { History } from "../chain/history.ts";
import type { TopicFilter } from "../chain/logs.ts";
import { makeStatement, type Period, type Statement } from "./statement.ts";

/** Maximum number of task ids in one filter. */
const IDS = 500;

/** Reads all events about an account's money, and creates its statement. */
export async function readStatement(
  history: Pick<History, "read">,
  of: { readonly account: Address; readonly feeRecipient: Address; readonly period?: Period | undefined },
): Promise<Statement> {
  const account = pad(of.account);
  const created = topicOf("TaskCreated");
  const money = [topicOf("Deposited"), topicOf("Withdrawn")];
  const pay = [topicOf("LeaseStarted"), topicOf("LeasePaid")];
  const own = await history.read([[created, undefined, account]]);
  const filters: TopicFilter[] = [
    [money, account],
    [pay, undefined, undefined, account],
  ];
  if (isAddressEqual(of.feeRecipient, of.account)) filters.push([pay]);
  else filters.push(...groupsOf(idsIn(own)).map((ids) => [pay, ids]));
  const events = await history.read(filters);
  // Find out which consumers ordered the tasks for which the account was paid.
  const known = new Set(idsIn(own));
  const unknown = idsIn(events).filter((id) => !known.has(id));
  const others =
    unknown.length === 0 ? [] : await history.read(groupsOf(unknown).map((ids) => [created, ids]));
  return makeStatement([...own, ...others, ...events], of);
}

function idsIn(events: readonly MarketEvent[]): Hex[] {
  return [...new Set(events.flatMap(({ args }) => ("taskId" in args ? [args.taskId] : [])))];
}

function groupsOf(ids: readonly Hex[]): Hex[][] {
  return Array.from({ length: Math.ceil(ids.length / IDS) }, (_, at) => ids.slice(at * IDS, (at + 1) * IDS));
}
