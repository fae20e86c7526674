import type { OwnerStatus } from "@dekuper/protocol";

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

/** Says what consumers would lose if a node retired now. Returns undefined if they would lose nothing. */
export function describeRetirementLoss({
  leases,
  unfetched,
}: Pick<OwnerStatus, "leases" | "unfetched">): string | undefined {
  const losses = leases.length > 0 ? [counted(leases.length, "running lease")] : [];
  if (unfetched.count > 0) {
    const time = new Date(unfetched.until * 1000).toISOString().slice(0, 16).replace("T", " ");
    losses.push(`${counted(unfetched.count, "unfetched result")}, which it stores until ${time} UTC`);
  }
  return losses.length === 0
    ? undefined
    : `Retiring the node cuts consumers off from ${losses.join(" and ")}.`;
}
