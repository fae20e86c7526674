/**
 * Resolves what a user types for a provider to a node's address. The result decides who gets data and money, and anybody can
 * register a node with any name, or generate a key whose address starts with given digits. Therefore:
 *
 * - Text that looks like an address is never compared with names.
 * - A prefix must be unique among all nodes that have ever registered. The registry deletes none, so a lookalike causes an
 *   error even while the intended node is offline or retired.
 * - A name can be given up and taken by another node, so it is pinned to an address on first use, like a host key in ssh. On an
 *   open market, the user confirms that address. An earlier run is no evidence, because the cheapest stranger gets runs too.
 */

import { join } from "node:path";
import type { Market, MarketNode } from "@dekuper/client/internal/market";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { readRecord, writeRecord } from "@dekuper/client/node/internal/storage";
import { checksummed, DekuperError } from "@dekuper/protocol";
import { type Address, getAddress, isAddress } from "viem";
import { runsFolder } from "../base/folders.ts";
import type { CommandContext } from "./context.ts";

/** The start of an address, optionally followed by its end, as in `0x1234…abcd`. */
const ABBREVIATED_ADDRESS = /^0x([0-9a-f]*)(?:(?:…|\.\.\.)([0-9a-f]*))?$/;
/** With fewer digits, a typo is too likely to match another node. */
const MIN_DIGITS = 6;
const MAX_LISTED_MATCHES = 5;

const PINNED_NAMES_FORMAT: RecordFormat<{
  readonly pins: readonly (readonly [name: string, node: Address])[];
}> = {
  name: "list of provider names",
  version: 1,
  fields: { pins: "array" },
};

export interface ProviderLookup {
  readonly market: Pick<Market, "network" | "node" | "allNodes" | "registeredNodes"> & {
    readonly endorsements: Pick<Market["endorsements"], "ofNodes">;
  };
  /** The file with this market's pinned names. */
  readonly pinsFile: string;
  /** Throws unless the user agrees. Unset if nobody can be asked. */
  readonly confirm?: ((question: string) => Promise<void>) | undefined;
  /** Accepts a unique name that has no pin without asking, and does not pin it. An unattended `move --to` does so. */
  readonly acceptsUnpinned?: boolean;
}

export async function providerLookupOf(context: CommandContext): Promise<ProviderLookup> {
  const { stateDir, network } = await context.findNetwork();
  return {
    market: (await context.session()).market,
    pinsFile: join(runsFolder(stateDir, network), "providers", "names.json"),
    confirm: context.isAttended ? (question) => context.confirm(question) : undefined,
  };
}

/** Tells whether `text` is a node's name, its address or an abbreviation of that. */
export function refersToProvider(text: string, node: Address, name?: string): boolean {
  const [, start, end = ""] = ABBREVIATED_ADDRESS.exec(text.toLowerCase()) ?? [];
  if (start === undefined) return name?.toLowerCase() === text.toLowerCase();
  return node.toLowerCase().startsWith(`0x${start}`) && node.toLowerCase().endsWith(end);
}

/** Returns the address that `text` stands for. Throws `USAGE`, naming `flag`, unless that is certain. */
export async function resolveProvider(lookup: ProviderLookup, text: string, flag: string): Promise<Address> {
  if (isAddress(text, { strict: false })) return checksummed(text, flag);
  const [, start, end = ""] = ABBREVIATED_ADDRESS.exec(text.toLowerCase()) ?? [];
  if (start === undefined) return resolveName(lookup, text, flag);
  if (start.length + end.length < MIN_DIGITS)
    throw new DekuperError(
      "USAGE",
      `${flag}: got ${text}, expected at least ${MIN_DIGITS} digits of an address.`,
    );
  const registered = (await lookup.market.registeredNodes?.()) ?? [];
  const matches = registered.filter((node) => refersToProvider(text, node)).map((node) => getAddress(node));
  return onlyMatch(matches, flag, `registered as ${text}`);
}

async function resolveName(lookup: ProviderLookup, name: string, flag: string): Promise<Address> {
  const { market, pinsFile, confirm, acceptsUnpinned } = lookup;
  const readPins = (): Map<string, Address> => new Map(readRecord(PINNED_NAMES_FORMAT, pinsFile)?.pins);
  const hasName = ({ address, offer, isRetired }: MarketNode): boolean =>
    !isRetired && refersToProvider(name, address, offer?.name);
  const pinned = readPins().get(name.toLowerCase());
  if (pinned !== undefined && hasName(await market.node(pinned))) return pinned;

  const matches = (await market.allNodes()).filter(hasName).map(({ address }) => address);
  if (pinned !== undefined && matches.length === 0) return pinned;
  const node = onlyMatch(matches, flag, `called ${JSON.stringify(name)}`);
  if (pinned === undefined && acceptsUnpinned) return node;
  const isOpenMarket = !market.network.local && market.network.providers === undefined;
  if (pinned !== undefined || (isOpenMarket && !(await isLabNode(market, node)))) {
    const caution =
      pinned === undefined ? "Anybody can take any name." : `That name used to belong to ${pinned}.`;
    const claim = `${flag}: ${node} calls itself ${JSON.stringify(name)}. ${caution}`;
    if (confirm === undefined)
      throw new DekuperError("USAGE", claim, {
        hint: "Give the address of the node that you mean, or confirm the name once on a terminal, without --yes.",
      });
    await confirm(`${claim}\nIs this the node that you mean?`);
  }
  writeRecord(PINNED_NAMES_FORMAT, pinsFile, { pins: [...readPins().set(name.toLowerCase(), node)] });
  return node;
}

function onlyMatch(matches: readonly Address[], flag: string, description: string): Address {
  const [node, other] = matches;
  if (node === undefined)
    throw new DekuperError("USAGE", `${flag}: no provider is ${description}.`, {
      hint: "`dekuper gpus` and `dekuper node status all` show names and addresses.",
    });
  if (other === undefined) return node;
  const lines = [`${flag}: several providers are ${description}:`, ...matches.slice(0, MAX_LISTED_MATCHES)];
  throw new DekuperError("USAGE", lines.join("\n"), {
    hint: "One may be posing as the other. Ask your provider for its full address.",
  });
}

async function isLabNode(
  { network: { lab }, endorsements }: ProviderLookup["market"],
  node: Address,
): Promise<boolean> {
  return lab !== undefined && (await endorsements.ofNodes([node], [lab.founder]))[0]?.status === "active";
}
