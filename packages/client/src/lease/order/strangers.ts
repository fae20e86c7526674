/**
 * Tells the user what their trust policy costs. It uses the prices that strangers advertise in the registry, because a request
 * for an offer would show them the task's image, hosts and the addresses of its inputs.
 */

import { closedTo, destinationsOf, lowestRateOf, misfitOf } from "@dekuper/protocol";
import type { MarketNode } from "../../chain/nodes.ts";
import type { FoundOffer, StrangerPrice } from "../../model/offer.ts";
import { withSize } from "../../model/sizing.ts";
import type { PreparedTask } from "../../task/task.ts";

/**
 * Returns the stranger with the lowest price for the workers of the dearest `hired` offer, if it would save anything. Without
 * offers, it prices the task's `workers`.
 */
export function cheapestStranger(
  strangers: readonly MarketNode[],
  task: Pick<PreparedTask, "spec" | "sizing" | "choice">,
  hired: readonly FoundOffer[],
  workers: number,
): StrangerPrice | undefined {
  const dearest = hired.toSorted(byRate).at(-1);
  const count = dearest?.workers ?? workers;
  const { resources } = withSize(task, dearest?.fit?.size);
  const hosts = destinationsOf(task.spec);
  const [cheapest] = strangers
    .flatMap(({ address: node, offer }) => {
      if (offer === undefined || offer.machines.length === 0) return [];
      if (offer.interruptible && !task.choice?.interruptible) return [];
      if (misfitOf(task.spec.resources, count, offer) ?? closedTo(hosts, offer.network)) return [];
      // A smaller machine would give the task the minimum that it asks for.
      const priced = misfitOf(resources, count, offer) ? task.spec.resources : resources;
      return { node, provider: offer.name, ratePerHour: lowestRateOf(offer, priced, count) };
    })
    .sort(byRate);
  if (cheapest === undefined || dearest === undefined) return cheapest;
  const savesPerHour = dearest.ratePerHour - cheapest.ratePerHour;
  return savesPerHour > 0n ? { ...cheapest, savesPerHour } : undefined;
}

const byRate = (one: { ratePerHour: bigint }, other: { ratePerHour: bigint }): number =>
  Number(one.ratePerHour - other.ratePerHour);
