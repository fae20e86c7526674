/**
 * Remembers which nodes the user runs. A node names its own owner, so a stranger's can appear in anybody's list, with a
 * familiar name and a similar address. That is why the user pastes whole addresses instead of clicking on a node.
 */

import type { Address } from "viem";
import { readText, storeText } from "../storage/kept-text.ts";

const slotOf = (owner: Address, node: Address): string => `dekuper.own-node.${owner}.${node}`;

export const isConfirmed = (owner: Address, node: Address): boolean =>
  readText(slotOf(owner, node)) !== undefined;

/** Confirms those of an owner's nodes whose address is in the text, and returns them. */
export function confirmNodesIn(text: string, owner: Address, nodes: readonly Address[]): Address[] {
  const named = nodes.filter((node) => text.toLowerCase().includes(node.toLowerCase()));
  for (const node of named) storeText(slotOf(owner, node), "1");
  return named;
}
