import type { Market, Statement } from "@dekuper/client/internal";
import type { Address } from "viem";
import { shortAddress } from "../output/format.ts";

/** Names the providers that got these payments. Each has its address too, because providers choose their names freely. */
export async function providerNames(
  market: Pick<Market, "node">,
  lines: Statement["lines"],
): Promise<ReadonlyMap<Address, string>> {
  const nodes = new Set(lines.flatMap((line) => (line.kind === "spent" ? [line.node] : [])));
  const named = [...nodes].map(async (node) => {
    const name = (await market.node(node).catch(() => undefined))?.offer?.name;
    return [node, name ? `${name} (${shortAddress(node)})` : shortAddress(node)] as const;
  });
  return new Map(await Promise.all(named));
}
