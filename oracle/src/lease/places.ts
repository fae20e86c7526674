import type { LeaseObservation } from "../cluster/driver.ts";

/** See `placesOf`. */
export type Places = readonly (number | undefined)[];

/**
 * The workers of the newest attempt by their commands' `NODE_RANK`: the rank of each, or undefined if its pod is lost, or is a new
 * one in which the attempt never ran.
 */
export function placesOf(seen: Pick<LeaseObservation, "workers"> | undefined): Places {
  const crew = (seen?.workers ?? []).filter(({ place }) => place !== undefined);
  return crew.map(({ rank, state }) => (state === "running" || state === "ended" ? rank : undefined));
}
