import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { type Address, getAddress, type Hex, isAddress, isAddressEqual, isHash } from "viem";
import { isRpcRefusal, rpcFailure } from "../errors.ts";
import type { Market } from "../market.ts";
import type { MarketNode } from "../nodes.ts";
import { readActivity } from "./activity.ts";
import { accessOf, readTaskSummaries } from "./state.ts";

export interface SearchMatch {
  readonly kind: "task" | "node" | "account";
  readonly id: Hex;
  /** The name that a node gives itself. */
  readonly name?: string | undefined;
}

/** The start of an id, optionally followed by its end, as in `0x1234…abcd`. */
const ABBREVIATION = /^(0x[0-9a-f]{4,})(?:(?:…|\.\.\.)([0-9a-f]*))?$/;
/** An id without its `0x`, as in the name of a result folder. Shorter ones could be names, such as `4090`. */
const BARE_ID = /^(?:[0-9a-f]{8,}|[0-9a-f]{4,}(?:…|\.\.\.)[0-9a-f]*)$/;

/**
 * Finds what a person has typed or pasted: a task's id or transaction, an address, part of a node's name, or the abbreviated
 * id of a node, its owner, a recent task or its payer. Throws `NOT_FOUND` if nothing matches.
 */
export async function searchMarket(
  market: Market,
  typed: string,
  signal?: AbortSignal,
): Promise<SearchMatch[]> {
  const text = typed.trim();
  const matches =
    text === "" ? [] : await findMatches(market, text.toLowerCase().replace(BARE_ID, "0x$&"), signal);
  if (matches.length > 0) return matches;
  throw new DekuperError("NOT_FOUND", `Nothing in this market matches ${JSON.stringify(text)}.`, {
    hint: "Give a task's full id, one of its transactions, an address, or a node's name. Names of runs are private.",
  });
}

async function findMatches(market: Market, text: string, signal?: AbortSignal): Promise<SearchMatch[]> {
  if (isAddress(text)) return [await identifyAddress(market, getAddress(text))];
  if (isHash(text) && text.length === 66)
    return ((await market.task(text)) ? [text] : await readTasksOfTransaction(market, text)).map(taskMatch);
  // Text that looks like an id is never compared with names, or a node could name itself after another's address.
  if (!text.startsWith("0x"))
    return (await market.allNodes())
      .filter(({ offer }) => offer?.name.toLowerCase().includes(text))
      .map(nodeMatch);
  const [, start, end = ""] = ABBREVIATION.exec(text) ?? [];
  if (start === undefined) return [];
  const isMatch = (id: Hex): boolean => id.toLowerCase().startsWith(start) && id.toLowerCase().endsWith(end);
  const [nodes = [], activity] = await Promise.all([
    market.registeredNodes?.(),
    readActivity(market, { signal }),
  ]);
  const matches = [
    ...nodes.filter(isMatch).map((node): SearchMatch => ({ kind: "node", id: getAddress(node) })),
    ...activity.value.taskIds.filter(isMatch).map(taskMatch),
  ];
  if (matches.length > 0) return matches;
  // Accounts come last, because finding the payers takes a read of each task.
  const [tasks, owned] = await Promise.all([
    readTaskSummaries(market, activity.value.taskIds),
    market.allNodes(),
  ]);
  const accounts = new Set([...tasks.map(({ consumer }) => consumer), ...owned.map(({ owner }) => owner)]);
  return [...accounts].filter(isMatch).map((id) => ({ kind: "account", id }));
}

const taskMatch = (id: Hex): SearchMatch => ({ kind: "task", id });
const nodeMatch = ({ address, offer }: MarketNode): SearchMatch => ({
  kind: "node",
  id: address,
  name: offer?.name,
});

async function identifyAddress(market: Market, address: Address): Promise<SearchMatch> {
  try {
    return nodeMatch(await market.node(address));
  } catch (error) {
    if (!isDekuperError(error, "NOT_FOUND")) throw error;
    return { kind: "account", id: address };
  }
}

async function readTasksOfTransaction(market: Market, hash: Hex): Promise<Hex[]> {
  const { client, network } = accessOf(market);
  const receipt = await client
    .request({ method: "eth_getTransactionReceipt", params: [hash] })
    .catch((cause) => (isRpcRefusal(cause) ? null : Promise.reject(rpcFailure(cause, network))));
  const subjects = (receipt?.logs ?? [])
    .filter(({ address }) => isAddressEqual(address, network.deployment.taskRegistry))
    .flatMap(({ topics }) => topics[1] ?? []);
  return (await readTaskSummaries(market, [...new Set(subjects)])).map(({ taskId }) => taskId);
}
