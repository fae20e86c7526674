import type { LeaseObservation } from "../cluster/driver.ts";

/** Maps each `NODE_RANK` of an attempt to the rank of the pod that runs it, or to undefined if that pod is lost. */
export type PodRanks = readonly (number | undefined)[];

/**
 * Returns the pod rank for each `NODE_RANK` of the newest attempt. An entry is undefined if the pod is lost, or is a
 * replacement in which the attempt never ran.
 */
export function podRanksOf(seen: Pick<LeaseObservation, "workers"> | undefined): PodRanks {
  const active = (seen?.workers ?? []).filter(({ place }) => place !== undefined);
  return active.map(({ rank, state }) => (state === "running" || state === "ended" ? rank : undefined));
}
