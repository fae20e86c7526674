import type { Statement } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import type { Address } from "viem";
import { shortAddress } from "../../output/format.ts";

/** Returns a label for each provider that a statement pays. Labels include the address, because anybody can take any name. */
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
