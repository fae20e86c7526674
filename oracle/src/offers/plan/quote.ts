/**
 * Pure rules for selling capacity. `planOffer` decides whether a task fits the cluster and at what price, and `checkOrderTerms`
 * checks the order before the node signs that price as a quote. Several consumers may hold quotes for the same machines,
 * so `chooseNonceSlot` picks nonces that let the first order invalidate the competing quotes.
 */

import {
  closedTo,
  costOf,
  destinationsOf,
  type Envelope,
  fewestOf,
  formatSeconds,
  type Isolation,
  type LinksOffer,
  leaseInputBytes,
  leaseSeconds,
  misfitOf,
  type Order,
  PREPAID_SECONDS,
  type Refusal,
  type Resources,
} from "@dekuper/protocol";
import { type ClusterMachine, machinePoolOf } from "../../cluster/pools.ts";
import { usesIncompatibleImage } from "../../cluster/unfit-image.ts";
import { hasCapacityForAll, type ResourceDemand } from "./demand.ts";
import { type PriceList, placementOptionsFor, withGpuPrices } from "./prices.ts";

/** The node's prices, limits and capacity, from which it computes an offer. */
export interface OfferContext {
  /** Why the node currently refuses all tasks, such as `stopping`. */
  readonly problem: string | undefined;
  readonly rates: PriceList;
  /** The longest run that the node accepts, in seconds. Unlimited by default. */
  readonly maxDuration?: number | undefined;
  /** See `getsControllerSlot`. */
  readonly hasControllerSlot?: boolean | undefined;
  readonly isolation: Isolation;
  /** The cluster's machine types at full capacity, ignoring current usage. */
  readonly machines: readonly ClusterMachine[];
  /** The free resources of each machine. Resources held by pods that are still waiting for an order count as free. */
  readonly free: readonly ClusterMachine[];
  /** The workers of ordered leases that have not been scheduled on a machine yet. */
  readonly owed: readonly ResourceDemand[];
  /** Tells whether the queue lets the task take free resources now. Unset if there is no queue. */
  readonly mayTake?: ((demand: ResourceDemand) => boolean) | undefined;
  readonly maxInputBytes: number;
  /** The egress allowlist: the Internet destinations that tasks may reach. */
  readonly network: readonly string[];
  /** How the node can connect its workers to other providers. Undefined if it cannot. */
  readonly links?: LinksOffer | undefined;
}

/** The node's offer for a task, or its refusal. `ratePerHour` is the total for all workers, in token base units. */
export type Offer =
  | { readonly workers: number; readonly ratePerHour: bigint; readonly pools: readonly string[] }
  | { readonly refused: Refusal };

/**
 * Decides whether the node accepts a task now, with how many workers, and at what rate. A task with a variable number of
 * workers gets as many as are free in the cheapest machine pools that have enough. `only` restricts the choice to the
 * pools where its pods are already waiting. Whether the image exists is checked separately.
 */
export function planOffer(envelope: Envelope, node: OfferContext, only?: readonly string[]): Offer {
  const fits = ({ unfit }: ClusterMachine) => !usesIncompatibleImage(unfit, envelope);
  const offer = planOfferOnMachines(envelope, node, only);
  const { needs = "", has = "" } = node.machines.find((machine) => !fits(machine))?.unfit ?? {};
  if (needs === "") return offer;
  const machines = node.machines.filter(fits);
  const idle = { ...node, owed: [], mayTake: undefined };
  const isPossible = (among: readonly ClusterMachine[]) =>
    !("refused" in planOfferOnMachines(envelope, { ...idle, machines: among, free: among }, only));
  if (isPossible(machines))
    return planOfferOnMachines(envelope, { ...node, machines, free: node.free.filter(fits) }, only);
  return isPossible(node.machines) ? refusedOffer("image-unfit", needs, has) : offer;
}

function planOfferOnMachines(envelope: Envelope, node: OfferContext, only?: readonly string[]): Offer {
  const { resources, inputBytes } = envelope;
  const duration = envelope.duration + (envelope.keep ?? 0);
  const { isolation, maxDuration = duration } = node;
  const machines = withGpuPrices(node.machines, node.rates);
  if (node.problem !== undefined) return { refused: { reason: node.problem } };
  // All machines are cordoned or not ready, or their kubelets have just started and have not found their GPUs yet.
  if (node.machines.length === 0) return { refused: { reason: "no-machines" } };
  if ((envelope.providers ?? envelope.group) !== undefined && node.links === undefined)
    return { refused: { reason: "no-links" } };
  const misfit =
    misfitOf(resources, fewestOf(envelope), { isolation, machines }) ??
    closedTo(destinationsOf(envelope), node.network);
  if (misfit !== undefined) return { refused: misfit };
  if (duration > maxDuration)
    return refusedOffer("too-long", formatSeconds(duration), formatSeconds(maxDuration));
  const storageBytes = resources.storageMiB * 2 ** 20;
  if (inputBytes > storageBytes)
    return refusedOffer(
      "inputs-exceed-storage",
      `${Math.ceil(inputBytes / 2 ** 20)} MiB`,
      `${resources.storageMiB} MiB`,
    );
  if (leaseInputBytes(envelope) > node.maxInputBytes)
    return refusedOffer(
      "inputs-too-large",
      `${leaseInputBytes(envelope)} bytes`,
      `${node.maxInputBytes} bytes`,
    );
  const choices = placementOptionsFor(resources, node, only);
  for (const { pools, rate } of choices) {
    const workers = maxWorkersThatFit({ ...envelope, pools }, node);
    if (workers > 0) return { workers, ratePerHour: rate * BigInt(workers), pools };
  }
  // The cluster may have enough machines in total, but too few on any single RDMA fabric.
  const empty = { free: machines, owed: [] };
  const most = Math.max(
    0,
    ...choices.map(({ pools }) => maxWorkersThatFit({ ...envelope, minWorkers: 1, pools }, empty)),
  );
  if (only === undefined && most < fewestOf(envelope))
    return refusedOffer("workers", `${fewestOf(envelope)}`, `${most}`);
  const isWanted = (machine: ClusterMachine) =>
    choices.some(({ pools }) => pools.includes(machinePoolOf(machine)));
  const states =
    resources.gpus === 0 ? [] : node.free.filter(isWanted).map(({ withheld }) => withheld?.state);
  if (states.includes("untested")) return { refused: { reason: "untested" } };
  const isBroken = states.length > 0 && states.every((state) => state === "failed");
  return { refused: { reason: isBroken ? "test-failed" : "busy" } };
}

/** Returns how many of a task's workers fit now, or 0 if that is fewer than it needs. */
function maxWorkersThatFit(
  envelope: Envelope & ResourceDemand,
  { free, owed, mayTake = () => true }: Pick<OfferContext, "free" | "owed" | "mayTake">,
): number {
  const { resources, pools } = envelope;
  let [fits, most] = [fewestOf(envelope) - 1, envelope.workers];
  while (fits < most) {
    const workers = Math.ceil((fits + most) / 2);
    const demand = { resources, workers, pools };
    if (hasCapacityForAll(free, [...owed, demand]) && mayTake(demand)) fits = workers;
    else most = workers - 1;
  }
  return fits < fewestOf(envelope) ? 0 : fits;
}

/**
 * Returns why the node refuses to quote for an order, if it does. `ratePerHour` and `free` (the consumer's balance) are in
 * token base units.
 */
export function checkOrderTerms(
  order: Pick<Order, "duration" | "prepaid">,
  envelope: Pick<Envelope, "duration" | "keep" | "perGpu">,
  ratePerHour: bigint,
  free: bigint,
): Refusal | undefined {
  const { duration, prepaid } = order;
  const needed = leaseSeconds(envelope);
  if (duration < needed) return refusedOffer("duration", `${duration}`, `${needed}`).refused;
  const paidAhead = Math.min(duration, PREPAID_SECONDS);
  if (prepaid < paidAhead) return refusedOffer("prepaid", `${paidAhead}`, `${prepaid}`).refused;
  const cost = costOf(ratePerHour, Math.min(duration, prepaid));
  return free < cost ? refusedOffer("balance", `${cost}`, `${free}`).refused : undefined;
}

/** A quote that can still be used. */
export interface LiveQuote extends ResourceDemand {
  /** The upper 192 bits of the quote's nonce. Of all quotes that share this value, only one can be ordered. */
  readonly slot: bigint;
  /** Set for a replica of a role. */
  readonly groupId?: string | undefined;
}

/**
 * Chooses the nonce slot of a new quote. The first order that uses a slot invalidates all other quotes in that slot.
 * Quotes whose leases fit on the machines together get separate slots. A quote that does not fit shares the slot of a
 * quote that it could replace. If there is none, it gets its own slot, and if both are ordered, the node ends the newer
 * lease at once. Replicas of one group are ordered together, so they never share a slot.
 */
export function chooseNonceSlot(
  need: Omit<LiveQuote, "slot">,
  node: Pick<OfferContext, "free" | "owed">,
  quotes: readonly LiveQuote[],
): bigint {
  const slots = new Map<bigint, ResourceDemand>();
  for (const quote of quotes) slots.set(quote.slot, maxResourceDemand(slots.get(quote.slot) ?? quote, quote));
  const fitsBeside = (others: readonly ResourceDemand[]) =>
    hasCapacityForAll(node.free, [...node.owed, ...others, need]);
  if (!fitsBeside([...slots.values()]))
    for (const slot of slots.keys()) {
      const others = [...slots].filter(([other]) => other !== slot).map(([, other]) => other);
      const hasReplica = quotes.some(
        (quote) => quote.slot === slot && need.groupId && quote.groupId === need.groupId,
      );
      if (!hasReplica && fitsBeside(others)) return slot;
    }
  for (let slot = 0n; ; slot++) if (!slots.has(slot)) return slot;
}

/** Returns resource requirements large enough to cover either of two leases. */
function maxResourceDemand(one: ResourceDemand, other: ResourceDemand): ResourceDemand {
  const [a, b] = [one.resources, other.resources];
  const resources: Resources = {
    ...a,
    gpus: Math.max(a.gpus, b.gpus),
    gpuModel: a.gpuModel || b.gpuModel,
    vCpus: Math.max(a.vCpus, b.vCpus),
    memoryMiB: Math.max(a.memoryMiB, b.memoryMiB),
    storageMiB: Math.max(a.storageMiB, b.storageMiB),
  };
  return { resources, workers: Math.max(one.workers, other.workers), pools: one.pools };
}

const refusedOffer = (reason: string, needs: string, has: string) => ({ refused: { reason, needs, has } });
