import { type Market, type MarketNode, readMemberNames } from "@dekuper/client/internal/market";
import {
  type Board,
  boardOf,
  gpuLabelOf,
  listPriceOf,
  readHeartbeats,
  readQueues,
} from "@dekuper/client/internal/offers";
import {
  type GpuWish,
  type Heartbeat,
  isGpuWanted,
  PROTOCOL,
  parseGpu,
  protocolMismatch,
  type Token,
} from "@dekuper/protocol";
import type { Address } from "viem";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { formatCost } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { endorserCell, endorserColumn } from "../endorsement/format.ts";
import { type Endorsed, readEndorsed, userTrustIn } from "../endorsement/lookup.ts";
import { printBoard } from "./board.ts";

/** One machine type of a provider. See docs/reference/json.md for the fields. */
interface GpuListing extends Endorsed {
  readonly gpuModel: string;
  readonly gpuMemoryMiB: number | undefined;
  readonly isSimulated?: true;
  readonly isByNameOnly?: true;
  readonly gpusPerMachine: number;
  readonly machines: number;
  /** Null if the provider is not heard. */
  readonly freeGpus?: number | null;
  /** True if `freeGpus` is an upper bound, because the provider reports one count for several types of machines. */
  readonly isFreeShared?: true;
  /** Set if the provider takes no orders during maintenance, or the user has blocked it. None of its GPUs is then free. */
  readonly isDraining?: true;
  readonly isBlocked?: true;
  /** The provider's protocol number, if it is not this release's. No run can start there. */
  readonly protocol?: number;
  readonly ratePerHour: bigint;
  readonly gpuHour: bigint;
  readonly vCpuHour: bigint;
  readonly provider: string;
  readonly node: Address;
  readonly region: string | undefined;
  readonly interruptible?: { readonly noticeSeconds: number };
}

/** How many offers of each model the overview shows. */
const OFFERS_PER_MODEL = 3;

/** `dekuper gpus [GPUS]`: lists the GPUs and prices that providers publish, and how many are free. Only a lab's board needs a key. */
export const gpus: Handler = async (context, words) => {
  const wanted = words.length > 0 ? parseGpu(words.join(" ")) : undefined;
  const market = await context.readMarket();
  const [nodes, token] = await Promise.all([market.allNodes(), market.token()]);
  const offered = gpuListingsOf(nodes, wanted);
  const listed = [...new Set(offered.map(({ node }) => node))];
  const [endorsed, { heard, board, now }] = await Promise.all([
    readEndorsed(context, market, listed),
    readUse(context, market, listed),
  ]);
  const all = gpuListingsOf(nodes);
  const blocked = await userTrustIn(context, market.network).then(
    (user) => user.blocked,
    (): readonly Address[] => [], // `readEndorsed` has warned of the unreadable settings
  );
  const free = new Map([...heard].map(([node, { freeGpus }]) => [node, freeGpus]));
  for (const node of blocked) free.set(node, 0);
  const listings = offered.map((listing) => {
    const { protocol = PROTOCOL, health } = heard.get(listing.node) ?? {};
    return {
      ...listing,
      ...freeOf(listing, all, free),
      ...(health === "draining" && { isDraining: true as const }),
      ...(blocked.includes(listing.node) && { isBlocked: true as const }),
      ...(protocol !== PROTOCOL && { protocol }),
      ...endorsed(listing.node),
    };
  });
  const nodeName = (node: Address): string =>
    offered.find((listing) => listing.node === node)?.provider ?? node;
  return {
    json: { gpus: listings, ...board, currency: { symbol: token.symbol, decimals: token.decimals } },
    print: (out) => {
      if (listings.length === 0) return out.line(`No provider offers ${wanted ? "such " : ""}GPUs now.`);
      const perModel = wanted || board || out.isVerbose ? Infinity : OFFERS_PER_MODEL;
      printGpuListings(
        out,
        listings,
        token,
        perModel,
        board && (() => printBoard(out, board, nodeName, now)),
      );
    },
  };
};

interface GpuUse {
  readonly heard: ReadonlyMap<Address, Heartbeat>;
  readonly board?: Board;
  readonly now: number;
}

async function readUse(context: CommandContext, market: Market, nodes: readonly Address[]): Promise<GpuUse> {
  const { network, directory } = market;
  const { signal } = context;
  if (nodes.length === 0) return { heard: new Map(), now: 0 };
  if (network.lab === undefined) {
    const { createNodeLinks } = await import("@dekuper/client/node/internal/peers");
    const links = createNodeLinks({ network, directory });
    return { heard: await readHeartbeats(links, nodes, signal).finally(() => links.stop()), now: 0 };
  }
  const { links, key } = await context.session();
  const [heard, queues, names, head] = await Promise.all([
    readHeartbeats(links, nodes, signal),
    readQueues(links, nodes, signal),
    readMemberNames(network.lab, key, { signal }),
    market.head(),
  ]);
  return { heard, board: boardOf(queues, names), now: Math.max(Number(head.timestamp), Date.now() / 1_000) };
}

/** Returns a listing's part of the free GPUs that its provider reports. `all` has that provider's other listings too. */
export function freeOf(
  { node, gpusPerMachine, machines }: GpuListing,
  all: readonly GpuListing[],
  free: ReadonlyMap<Address, number>,
): Pick<GpuListing, "freeGpus" | "isFreeShared"> {
  const reported = free.get(node);
  if (reported === undefined) return { freeGpus: null };
  const own = gpusPerMachine * machines;
  const total = all.reduce(
    (sum, one) => sum + (one.node === node ? one.gpusPerMachine * one.machines : 0),
    0,
  );
  const isExact = own === total || reported === 0 || reported >= total;
  return { freeGpus: Math.min(own, reported), ...(!isExact && { isFreeShared: true }) };
}

/** Returns the machine types that have the wanted GPUs, cheapest first. */
export function gpuListingsOf(nodes: readonly MarketNode[], wanted?: GpuWish): GpuListing[] {
  const listings = nodes.flatMap(({ address, offer, isRetired }) => {
    if (offer === undefined || isRetired) return [];
    return offer.machines
      .filter(
        (machine) => machine.gpus >= (wanted?.count || 1) && (!wanted || isGpuWanted(wanted.model, machine)),
      )
      .map((machine) => ({
        gpuModel: machine.gpuModel,
        gpuMemoryMiB: machine.gpuMemoryMiB,
        ...(machine.isSimulated && { isSimulated: machine.isSimulated }),
        ...(machine.isByNameOnly && { isByNameOnly: machine.isByNameOnly }),
        gpusPerMachine: machine.gpus,
        machines: machine.count,
        ratePerHour: listPriceOf(machine, offer).ratePerHour,
        gpuHour: machine.gpuHour ?? offer.rates.gpuHour,
        vCpuHour: offer.rates.vCpuHour,
        provider: offer.name,
        node: address,
        region: offer.region,
        ...(offer.interruptible && { interruptible: offer.interruptible }),
      }));
  });
  return listings.sort((one, other) => Number(one.ratePerHour - other.ratePerHour));
}

const whyClosed = ({ isBlocked, isDraining }: GpuListing): string | undefined =>
  isBlocked ? "blocked" : isDraining && "drained";

export function printGpuListings(
  out: Terminal,
  listings: readonly GpuListing[],
  token: Token,
  perModel: number,
  printBelow?: () => void,
): void {
  const shown = [...Map.groupBy(listings, gpuLabelOf).values()].flatMap((all) => {
    const offers = all.toSorted(
      (one, other) => Number(Boolean(whyClosed(one))) - Number(Boolean(whyClosed(other))),
    );
    // Cheaper strangers must not push the offers that the user can order off the list.
    const endorsed = offers.filter(({ endorsedBy }) => endorsedBy?.length).slice(0, perModel);
    return offers.filter((offer, at) => at < perModel || endorsed.includes(offer));
  });
  printTable(
    out,
    [
      { title: "GPU" },
      { title: "PER MACHINE", right: true, spare: 2 },
      { title: "TOTAL", right: true, spare: 1 },
      { title: "FREE", right: true },
      { title: "PER HOUR", right: true },
      { title: "PROVIDER" },
      { title: "NODE" },
      ...endorserColumn(shown),
      { title: "REGION", spare: 3 },
    ],
    shown.map((listing) => [
      `${gpuLabelOf(listing)}${listing.interruptible ? "*" : ""}`,
      `${listing.gpusPerMachine}`,
      `${listing.gpusPerMachine * listing.machines}`,
      whyClosed(listing) ?? `${listing.isFreeShared ? "≤" : ""}${listing.freeGpus ?? "?"}`,
      formatCost(listing.ratePerHour, token),
      `${listing.provider}${listing.protocol === undefined ? "" : "!"}`,
      listing.node.slice(0, 10),
      ...endorserCell(listing),
      listing.region ?? "-",
    ]),
  );
  if (shown.length < listings.length)
    out.line(out.dim(`and ${listings.length - shown.length} more; name a model to see all its offers`));
  out.line();
  printBelow?.();
  if (shown.some(({ freeGpus }) => freeGpus === null))
    out.paragraph("? The provider was not heard, and may be offline.");
  for (const protocol of new Set(shown.flatMap((listing) => listing.protocol ?? [])))
    out.paragraph(`! ${protocolMismatch("node", protocol).message}`);
  if (shown.some(({ interruptible }) => interruptible))
    out.paragraph("* Its owner may preempt runs. Accept that with --interruptible.");
  if (shown.some(({ isSimulated }) => isSimulated))
    out.paragraph("A task on a simulated GPU computes on the CPU.");
  const byName = new Set(
    shown.filter(({ isByNameOnly }) => isByNameOnly).map(({ gpuModel }) => gpuLabelOf({ gpuModel })),
  );
  if (byName.size > 0)
    out.paragraph(`A task gets ${[...byName].join(" or ")} only if --gpu names that model.`);
  out.paragraph("Prices are for one GPU with its default vCPUs.");
  out.next("dekuper plan --gpu MODEL -- COMMAND");
}
