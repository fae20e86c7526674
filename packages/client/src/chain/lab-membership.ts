import { DekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "./market.ts";

/** Throws `NOT_ALLOWED` for a lab's former member. Nodes enforce this, but only after the plan, because offers are anonymous. */
export async function refuseFormerMember({ network, endorsements }: Market, account: Address): Promise<void> {
  if (network.lab === undefined) return;
  const [own] = await endorsements.ofAccounts([account], [network.lab.founder]);
  if (own === undefined || own.status === "active") return;
  throw new DekuperError("NOT_ALLOWED", `This account is no longer a member of ${network.name}.`, {
    details: { account, status: own.status },
    hint: "Your credits and results remain. Ask the founder for a new invitation.",
  });
}
