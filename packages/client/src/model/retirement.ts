import type { OwnerStatus } from "@dekuper/protocol";

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

function describeStored({ count, until }: OwnerStatus["unfetched"], noun: string): string[] {
  const time = new Date(until * 1000).toISOString().slice(0, 16).replace("T", " ");
  return count > 0 ? [`${counted(count, noun)} (stored until ${time} UTC)`] : [];
}

/** Says what consumers would lose if a node retired now. Returns undefined if they would lose nothing. */
export function describeRetirementLoss({
  leases,
  unfetched,
  volumes,
}: Pick<OwnerStatus, "leases" | "unfetched" | "volumes">): string | undefined {
  const losses = [
    ...(leases.length > 0 ? [counted(leases.length, "running lease")] : []),
    ...describeStored(unfetched, "unfetched result"),
    ...describeStored(volumes, "volume"),
  ];
  return losses.length === 0
    ? undefined
    : `Retiring the node cuts consumers off from ${new Intl.ListFormat("en-GB").format(losses)}.`;
}
