/** Makes the chain match one entry of the roster. Every step first reads what is missing, so all of them can be repeated. */

import { type Market, readNodes } from "@dekuper/client/internal/market";
import { MAX_ENDORSEMENT_SECONDS } from "@dekuper/client/internal/trust";
import type { Address } from "viem";
import { type Entry, editRoster, readRoster, requireEntry } from "./roster.ts";
import type { Treasury } from "./treasury.ts";

/** A membership ends only by removal. It has no note, because a chain may be public and names are not. */
const TERMS = { seconds: MAX_ENDORSEMENT_SECONDS };

export function reconcile(treasury: Treasury, address: Address, signal: AbortSignal): Promise<void> {
  const { lab, market } = treasury;
  return treasury.exclusively(signal, async () => {
    const entry = requireEntry(readRoster(lab.folder), address);
    const { pending, owner } = entry;
    const owed = BigInt(entry.owed);
    if (pending === undefined) return;
    if (pending === "revoke") await revoke(treasury, entry);
    else {
      if (owed > 0n) await treasury.payCredits(address, owed);
      if (!(await endorse(market, entry))) return;
    }
    await editRoster(lab.folder, (roster) => {
      const current = requireEntry(roster, address);
      // A removal or another invitation may have come meanwhile.
      if (current.pending !== pending || current.owner !== owner) return;
      current.wasRemoved = pending === "revoke";
      if (current.wasRemoved) Object.assign(current, { owed: "0", monthly: undefined });
      if (current.owed === "0") current.pending = undefined;
    });
  });
}

/** Returns false for a node that has not registered with the owner that it named. */
async function endorse(market: Market, { address, owner }: Entry): Promise<boolean> {
  if (owner === undefined) await market.endorsements.endorseAccount(address, TERMS);
  else {
    const [node] = await readNodes(market, [address]);
    if (node?.owner !== owner || node.isRetired) return false;
    await market.endorsements.endorseNode(address, { ...TERMS, owner });
  }
  return true;
}

async function revoke({ market: { endorsements }, lab }: Treasury, { address }: Entry): Promise<void> {
  const all = await endorsements.by(lab.key.account.address, { count: Infinity });
  if (all.endorsements.some(({ subject, status }) => subject === address && status !== "revoked"))
    await endorsements.revoke(address, "removed from the lab");
}
