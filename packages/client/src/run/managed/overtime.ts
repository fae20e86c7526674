/**
 * Lets a controller outlast the preemptions of its runs.
 *
 * Only the key that has ordered a lease can extend it, and a controller never gets the account's key. So the controller of an
 * interruptible run is ordered with overtime from the start, as much as the budget can spare. It ends with its runs, so overtime
 * costs nothing unless a run waits. What it does cost counts against the budget of the next order.
 */
import { costOf, HAND_OVER_SECONDS, MAX_RUN_SECONDS } from "@dekuper/protocol";
import type { Market } from "../../chain/market.ts";
import { TAKEN_BACK_WAIT_SECONDS } from "../../model/ends.ts";
import type { RunRecord } from "../record.ts";

const HOUR = 3_600;

/**
 * Returns the overtime for a controller that lasts `seconds` without it, in whole hours as seconds. Its cost exceeds none of
 * the `limits`, which are in token base units. Waiting is pointless once the provider has deleted the run's snapshot.
 */
export function planOvertime(seconds: number, ratePerHour: bigint, limits: readonly bigint[]): number {
  const useful = Math.min(TAKEN_BACK_WAIT_SECONDS, MAX_RUN_SECONDS - seconds) / HOUR;
  const hours = Math.min(useful, ...limits.map((limit) => Number(limit / ratePerHour)));
  return Math.max(0, Math.floor(hours)) * HOUR;
}

/** Returns the longest of `seconds` and its halves, down to an hour, that the controller's provider accepts. Otherwise 0. */
export async function negotiateOvertime(
  seconds: number,
  isAccepted: (seconds: number) => Promise<boolean>,
): Promise<number> {
  for (let hours = seconds / HOUR; hours >= 1; hours = Math.floor(hours / 2))
    if (await isAccepted(hours * HOUR)) return hours * HOUR;
  return 0;
}

/** Returns a run's share of what its controller's overtime will have cost by the Unix time `until`. */
export async function readOvertimeCost(
  market: Pick<Market, "run">,
  { controller, wishes }: Pick<RunRecord, "controller" | "wishes">,
  until: number,
): Promise<bigint> {
  if (!controller?.overtimeSeconds || controller.lease === undefined) return 0n;
  const { overtimeSeconds, runs, lease, goneAt = until } = controller;
  const { orderedAt, order, ratePerHour } = await market.run(lease.taskId);
  const deadline = orderedAt + order.duration - HAND_OVER_SECONDS;
  // Extensions take their time from the overtime, but the budget does not pay for that.
  const extended = wishes.reduce(
    (sum, one) => sum + (one.kind === "extend" && !one.refusal ? one.seconds : 0),
    0,
  );
  const used = Math.min(until, goneAt, deadline) - (deadline - overtimeSeconds + extended);
  return costOf(ratePerHour, Math.max(0, used)) / BigInt(runs);
}
