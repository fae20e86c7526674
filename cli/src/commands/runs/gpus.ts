import { gpuLabelOf, listPriceOf, type MarketNode } from "@dekuper/client/internal";
import { type GpuWish, isGpuWanted, parseGpu, type Token } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Handler } from "../../context/handler.ts";
import { formatCost } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { endorserCell, endorserColumn } from "../endorsement/format.ts";
import { type Endorsed, readEndorsed } from "../endorsement/lookup.ts";

/** One machine type of a provider. See docs/reference/json.md for the fields. */
interface GpuListing extends Endorsed {
  readonly gpuModel: string;
  readonly gpuMemoryMiB: number | undefined;
  readonly isSimulated?: true;
  readonly isByNameOnly?: true;
  readonly gpusPerMachine: number;
  readonly machines: number;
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

/** `dekuper gpus [GPUS]`: lists the GPUs and prices that providers publish. It needs no key, and contacts no provider. */
export const gpus: Handler = async (context, words) => {
  const wanted = words.length > 0 ? parseGpu(words.join(" ")) : undefined;
  const market = await context.readMarket();
  const [nodes, token] = await Promise.all([market.allNodes(), market.token()]);
  const offered = gpuListingsOf(nodes, wanted);
  const endorsed = await readEndorsed(
    context,
    market,
    offered.map(({ node }) => node),
  );
  const listings = offered.map((listing) => ({ ...listing, ...endorsed(listing.node) }));
  return {
    json: { gpus: listings, currency: { symbol: token.symbol, decimals: token.decimals } },
    print: (out) => {
      if (listings.length === 0) return out.line(`No provider offers ${wanted ? "such " : ""}GPUs now.`);
      printGpuListings(out, listings, token, wanted || out.isVerbose ? Infinity : OFFERS_PER_MODEL);
    },
  };
};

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

export function printGpuListings(
  out: Terminal,
  listings: readonly GpuListing[],
  token: Token,
  perModel: number,
): void {
  const shown = [...Map.groupBy(listings, gpuLabelOf).values()].flatMap((offers) => {
    // Cheaper strangers must not push the offers that the user can order off the list.
    const endorsed = offers.filter(({ endorsedBy }) => endorsedBy?.length).slice(0, perModel);
    return offers.filter((offer, at) => at < perModel || endorsed.includes(offer));
  });
  printTable(
    out,
    [
      { title: "GPU" },
      { title: "PER MACHINE", right: true, spare: 1 },
      { title: "TOTAL", right: true, spare: 2 },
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
      formatCost(listing.ratePerHour, token),
      listing.provider,
      listing.node.slice(0, 10),
      ...endorserCell(listing),
      listing.region ?? "-",
    ]),
  );
  if (shown.length < listings.length)
    out.line(out.dim(`and ${listings.length - shown.length} more; name a model to see all its offers`));
  out.line();
  if (shown.some(({ interruptible }) => interruptible))
    out.paragraph("* Its owner may preempt runs. Accept that with --interruptible.");
  if (shown.some(({ isSimulated }) => isSimulated))
    out.paragraph("A task on a simulated GPU computes on the CPU.");
  const byName = new Set(
    shown.filter(({ isByNameOnly }) => isByNameOnly).map(({ gpuModel }) => gpuLabelOf({ gpuModel })),
  );
  if (byName.size > 0)
    out.paragraph(`A task gets ${[...byName].join(" or ")} only if --gpu names that model.`);
  out.paragraph("Prices are for one GPU with its default vCPUs. Some GPUs may be in use.");
  out.next("dekuper plan --gpu MODEL -- COMMAND");
}
