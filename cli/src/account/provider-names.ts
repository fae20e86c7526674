import type { Market, Statement } from "@dekuper/client";
import { isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { shortAddress } from "../output/format.ts";

/** Names the providers that got these payments. One that has no offer any more is named by its node's address. */
export async function providerNames(
  market: Pick<Market, "node">,
  lines: Statement["lines"],
): Promise<ReadonlyMap<Address, string>> {
  const nodes = new Set(lines.flatMap((line) => (line.kind === "spent" ? [line.node] : [])));
  const names = new Map<Address, string>();
  for (const node of nodes) {
    const found = await market.node(node).catch((error: unknown) => {
      if (!isDekuperError(error, "NOT_FOUND")) throw error;
    });
    names.set(node, found?.offer?.name || shortAddress(node));
  }
  return names;
}
