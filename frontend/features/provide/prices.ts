import type { NodePrices, OwnerStatus } from "@dekuper/protocol";
import { isGpuWanted, type NodeOffer, type Token } from "@dekuper/protocol";
import { formatUnits } from "viem";
import { tryParseAmount } from "../account/amount.ts";

type PricedNode = Pick<OwnerStatus, "rates" | "machines">;

/** A price list as it is typed. A model whose text is empty gets `gpuHour`. */
export interface PriceDraft {
  readonly gpuHour: string;
  readonly vCpuHour: string;
  readonly gpus: Readonly<Record<string, string>>;
}

/** Starts a draft with the current prices, and an empty entry for each of the node's models that has none of its own. */
export function priceDraftOf({ rates, machines = [] }: PricedNode, token: Token): PriceDraft {
  const textOf = (price: bigint): string => {
    const [whole, fraction = ""] = formatUnits(price, token.decimals).split(".");
    return `${whole}.${fraction.padEnd(2, "0")}`;
  };
  const priced = Object.entries(rates.gpus ?? {}).map(([model, price]) => [model, textOf(price)] as const);
  const unpriced = machines
    .filter(
      (machine) =>
        machine.gpuModel !== "" &&
        !priced.some(([model]) => isGpuWanted(model, { ...machine, isByNameOnly: false })),
    )
    .map(({ gpuModel }) => [gpuModel, ""] as const);
  return {
    gpuHour: textOf(rates.gpuHour),
    vCpuHour: textOf(rates.vCpuHour),
    gpus: Object.fromEntries([...priced, ...unpriced]),
  };
}

/** Returns undefined if any entry is not a price. */
export function parsePriceDraft(draft: PriceDraft, token: Token): NodePrices | undefined {
  const [gpuHour, vCpuHour] = [tryParseAmount(draft.gpuHour, token), tryParseAmount(draft.vCpuHour, token)];
  if (gpuHour === undefined || vCpuHour === undefined) return undefined;
  const gpus: Record<string, bigint> = {};
  for (const [model, text] of Object.entries(draft.gpus)) {
    const price = tryParseAmount(text, token);
    if (price !== undefined) gpus[model] = price;
    else if (text.trim() !== "") return undefined;
  }
  return { gpuHour, vCpuHour, ...(Object.keys(gpus).length > 0 && { gpus }) };
}

/** Tells whether the offer on the chain has the prices that the daemon quotes. */
export function isAnnounced(
  { rates, machines = [] }: PricedNode,
  offer: Pick<NodeOffer, "rates" | "machines">,
): boolean {
  const isCurrent = ({ gpuModel, gpuMemoryMiB, gpuHour }: NodeOffer["machines"][number]): boolean => {
    const same = machines.find(
      (machine) => machine.gpuModel === gpuModel && machine.gpuMemoryMiB === gpuMemoryMiB,
    );
    return gpuHour === undefined || same === undefined || same.gpuHour === gpuHour;
  };
  return offer.rates.vCpuHour === rates.vCpuHour && offer.machines.every(isCurrent);
}
