import { costOf, DekuperError, isDekuperError, type RunStatus, taskIdOf } from "@dekuper/protocol";
import type { Address } from "viem";
import { isTakenBack, kindOfReason } from "../../model/ends.ts";
import { withStorageFor } from "../../model/sizing.ts";
import { encryptSpecForOrder, fitToProviders, type PreparedTask } from "../../task/task.ts";
import { partition } from "../order/asking.ts";
import { namedNodesOf } from "../order/chosen-nodes.ts";
import { findOffers } from "../order/find.ts";
import { failureReasonOf, type PrepareNodeOptions, prepareNode } from "../order/prepare.ts";
import {
  currentLeaseOf,
  noSuccessorError,
  type SuccessorOptions,
  type SuccessorPlan,
} from "../order/successor.ts";

/**
 * Finds the best alternative provider for a site, has it create the pods, and uploads the inputs. This costs nothing.
 * `freeFunds` is called first, with the amount that the order will lock. Throws `NO_NODE_FITS`.
 */
export async function prepareDestination(
  options: SuccessorOptions & { readonly to?: Address | undefined },
  { spec, limits, members, without: partners }: SuccessorPlan,
  { checkpoint, output, result, ended }: Pick<RunStatus, "checkpoint" | "output" | "result" | "ended">,
  freeFunds: (prepayment: bigint) => Promise<void>,
): Promise<PrepareNodeOptions & { readonly task: PreparedTask }> {
  const { market, links, key, otherKeys, run, to, outcomes, onProgress, onSearched, ticket, signal } =
    options;
  // A provider that has taken its machines back is a candidate once it sells again. After a failed move, it is the last resort.
  const end = result === undefined ? undefined : kindOfReason(ended);
  const mayStay = isTakenBack(end) || end === "moved";
  const without = mayStay ? partners : [...partners, currentLeaseOf(options).node];
  if (to !== undefined && without.includes(to))
    throw new DekuperError("USAGE", "The run is at that provider already.");
  if (to !== undefined && namedNodesOf(limits.choice)?.includes(to) === false)
    throw new DekuperError("NO_NODE_FITS", `The run's \`only\` does not name ${to}.`, {
      hint: "The run stays where it is.",
    });
  const choice = to === undefined ? limits.choice : { ...limits.choice, among: [to] };
  const source = currentLeaseOf(options);
  const work = await encryptSpecForOrder(key, spec, options.task.prepaid);
  const savedBytes = ((checkpoint?.size ?? 0) + (output?.size ?? 0)) / source.workers;
  const wanted = withStorageFor(
    { ...options.task, ...work, ...limits, choice, restore: undefined },
    savedBytes,
  );
  const found = await findOffers({
    market,
    links,
    task: wanted,
    members,
    without,
    outcomes,
    onSearched,
    ticket,
    signal,
  });
  const declined = [...found.declined];
  for (const offer of partition(found.offers, ({ node }) => end !== "moved" || node !== source.node).flat()) {
    await options.confirmProvider?.(offer);
    const task = await fitToProviders(key, wanted, 1, offer.workers, offer.fit?.size);
    await options.fund?.({ ...task.order, ratePerHour: offer.ratePerHour });
    await freeFunds(costOf(offer.ratePerHour, task.order.prepaid));
    const lease = { taskId: taskIdOf(market.network.deployment, key.account.address, task.order), index: 0 };
    const preparation = { market, links, key, otherKeys, offer, lease, task, ticket, onProgress, signal };
    try {
      await prepareNode(preparation);
      return preparation;
    } catch (error) {
      signal?.throwIfAborted();
      if (!isDekuperError(error) || error.code === "INPUT_CHANGED") throw error;
      const { node, provider } = offer;
      declined.unshift({ node, provider, words: failureReasonOf(error).replace(/\.$/, ""), isForNow: true });
    }
  }
  const outcome = mayStay ? "The run can continue when a provider is free." : "The run stays where it is.";
  throw noSuccessorError(run, declined, outcome);
}
