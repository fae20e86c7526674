/**
 * Chooses a worker's vCPUs, memory and storage at one provider when the task does not specify them: see `Sizing`. A worker
 * gets its GPUs' share of the machine, as far as the task's price limits allow. If the node cannot provide that, smaller
 * sizes are tried, down to the task's minimum.
 */

import {
  type AnswerOf,
  buildSize,
  leaseSeconds,
  lowestRateOf,
  MIN_TRAINING_SIZE,
  type Misfit,
  type NodeOffer,
  type PricedMachine,
  roomFor,
  roundDownResource,
  runsCuda,
  SIZE_KINDS,
  sizeForGpus,
  type WorkerSize,
  workerRateOn,
} from "@dekuper/protocol";
import { budgetAfter } from "../../model/budget.ts";
import {
  initialDataMiBOf,
  minWorkerSize,
  type OfferedSize,
  type ResourceFit,
  type SizedTask,
  withSize,
} from "../../model/sizing.ts";
import type { PriceLimits } from "./limits.ts";

/** The range of worker sizes that a task can have at a provider. */
export interface SizeRange {
  readonly least: OfferedSize;
  /** The largest size that the task can afford. */
  readonly most: OfferedSize;
  /** Set if the run could not keep using GPUs at this provider, because its CUDA version is too old. */
  readonly refusal?: Misfit | undefined;
  readonly fitOf: (size: OfferedSize) => ResourceFit;
}

/** A price increase below this factor is not worth a warning. */
const PRICE_WARNING_FACTOR = 1.02;

/** Returns a task's spec with the smallest workers that can run it. A provider that declines these would decline any size. */
export const smallestSpec = (task: SizedTask): SizedTask["spec"] =>
  withSize(task, task.sizing && minWorkerSize(task.spec, task.sizing));

/**
 * Returns the range of worker sizes for a task at a node. Returns undefined if no machine fits, or if the size is fixed
 * and needs no warning. `workers` is the total across all providers that share the task's price limits.
 */
export function sizeRangeAt(
  task: PriceLimits & SizedTask,
  offer: Pick<NodeOffer, "machines" | "rates">,
  workers: number,
): SizeRange | undefined {
  const { spec, sizing } = task;
  const { resources } = smallestSpec(task);
  const fitting = offer.machines.filter((machine) => roomFor(resources, machine) > 0);
  if (fitting.length === 0) return undefined;
  if (sizing === undefined) return cpuOnlySizeRange(resources, offer);
  // A machine that does not report its CUDA version may still be compatible.
  const usable = fitting.filter(({ cuda }) => cuda === undefined || runsCuda(cuda, sizing.cuda));
  const machines = usable.length > 0 ? usable : fitting;
  const oldCuda = usable.length > 0 ? undefined : newestCuda(fitting);
  const isMixed = usable.length < fitting.length && usable.some(({ cuda }) => cuda !== undefined);
  const cuda = isMixed ? { cuda: sizing.cuda } : {};
  const least = { ...minWorkerSize(spec, sizing), ...cuda };
  // The node may schedule the task on any machine type that fits, so use the smallest share.
  const shares = machines.map((machine) =>
    sizeForGpus(resources.gpus, machine, initialDataMiBOf(spec, sizing), spec.perGpu),
  );
  const usual = buildSize((kind) => {
    const share = Math.min(...shares.map((size) => size[kind]), sizing.before?.[kind] ?? Infinity);
    return kind in sizing.open ? Math.max(least[kind], share) : least[kind];
  });
  // Within the GPUs' share of a machine, only vCPUs cost extra.
  const spare = spareRate(task, lowestRateOf({ ...offer, machines }, resources, workers));
  const each = offer.rates.vCpuHour * BigInt(workers);
  const affordable = spare === undefined || each === 0n ? Infinity : least.vCpus + Number(spare / each);
  const most = { ...usual, vCpus: Math.min(usual.vCpus, affordable), ...cuda };
  const fitOf = (size: OfferedSize): ResourceFit => {
    const lacks = (kind: keyof WorkerSize, given: WorkerSize) =>
      given[kind] < Math.min(usual[kind], resources.gpus * MIN_TRAINING_SIZE[kind]);
    const isSmaller = (kind: keyof WorkerSize) =>
      kind !== "vCpus" && size[kind] < (sizing.before?.[kind] ?? 0);
    const isSmall = SIZE_KINDS.some((kind) => lacks(kind, size) && size[kind] < most[kind]);
    const cramped = SIZE_KINDS.some(isSmaller)
      ? "before"
      : isSmall
        ? "room"
        : lacks("vCpus", most) && "limit";
    const excess = excessGpuChargeOf(withSize(task, size).resources, { ...offer, machines });
    return {
      size,
      ...(cramped && { cramped }),
      ...(oldCuda && { oldCuda }),
      ...(excess && { excess }),
    };
  };
  const isStepBack = oldCuda !== undefined && sizing.before !== undefined && !sizing.before.isOld;
  const refusal = { reason: "cuda", needs: sizing.cuda ?? "", has: oldCuda ?? "" } as const;
  return { least, most, fitOf, ...(isStepBack && { refusal }) };
}

/** A task without GPUs has a fixed size. It needs a warning only if it is large enough to block a whole GPU and pay for it. */
function cpuOnlySizeRange(
  size: SizedTask["spec"]["resources"],
  offer: Pick<NodeOffer, "machines" | "rates">,
): SizeRange | undefined {
  const excess = excessGpuChargeOf(size, offer);
  return excess && { least: size, most: size, fitOf: () => ({ size, excess }) };
}

const newestCuda = (machines: readonly PricedMachine[]): string =>
  machines.reduce((newest, { cuda = "" }) => (runsCuda(newest, cuda) ? newest : cuda), "0.0");

/** Returns how much a task can spend per hour on top of `rate`. Half of the spare budget is reserved for moves and extensions. */
function spareRate({ spec, rateCap, budget }: PriceLimits, rate: bigint): bigint | undefined {
  const spares = [
    ...(rateCap === undefined ? [] : [rateCap - rate]),
    ...(budget === undefined ? [] : [(budgetAfter(budget).rateFor(leaseSeconds(spec)) - rate) / 2n]),
  ];
  const [least] = spares.sort((one, other) => Number(one - other));
  return least !== undefined && least < 0n ? 0n : least;
}

function excessGpuChargeOf(
  need: SizedTask["spec"]["resources"],
  { machines, rates }: Pick<NodeOffer, "machines" | "rates">,
): ResourceFit["excess"] {
  const [machine] = machines
    .filter((one) => roomFor(need, one) > 0)
    .sort((one, other) => Number(workerRateOn(one, rates, need) - workerRateOn(other, rates, need)));
  if (machine?.gpuHour === undefined) return undefined;
  const gpusFor = (kind: keyof WorkerSize) => (need[kind] * machine.gpus) / machine[kind];
  const dear = SIZE_KINDS.filter((kind) => gpusFor(kind) > Math.max(1, need.gpus) * PRICE_WARNING_FACTOR);
  const within = dear.map((kind) => {
    const share = (machine[kind] * Math.max(1, need.gpus)) / machine.gpus;
    return [kind, roundDownResource(kind, share) || Math.floor(share)];
  });
  return dear.length === 0
    ? undefined
    : { gpus: Math.max(...dear.map(gpusFor)), within: Object.fromEntries(within) };
}

/**
 * Asks a node for the largest size, then for smaller ones if it lacks capacity or `isTooDear` rejects its price. A node
 * that can run the smallest size therefore always makes an offer.
 */
export async function negotiateSize(
  range: SizeRange | undefined,
  ask: (size: OfferedSize | undefined) => Promise<AnswerOf<"offer">>,
  isTooDear: (ratePerHour: bigint) => boolean,
): Promise<AnswerOf<"offer"> & { readonly fit?: ResourceFit }> {
  if (range === undefined) return ask(undefined);
  const { least, most, fitOf } = range;
  const askFor = async (wanted: OfferedSize): Promise<AnswerOf<"offer"> & { readonly fit: ResourceFit }> => {
    const answer = await ask(wanted);
    const spare = Math.max(
      least.storageMiB,
      roundDownResource("storageMiB", answer.spareStorageMiB ?? Infinity),
    );
    const size = { ...wanted, storageMiB: Math.min(wanted.storageMiB, spare) };
    return "refused" in answer && size.storageMiB < wanted.storageMiB
      ? { ...(await ask(size)), fit: fitOf(size) }
      : { ...answer, fit: fitOf(size) };
  };
  const isTooLarge = (answer: AnswerOf<"offer">): boolean =>
    "refused" in answer ? SIZE_REFUSAL_REASONS.test(answer.refused.reason) : isTooDear(answer.ratePerHour);
  const isAbove = (size: WorkerSize): boolean => SIZE_KINDS.some((kind) => size[kind] > least[kind]);
  const first = await askFor(most);
  if (!isTooLarge(first) || !isAbove(most)) return first;
  const smallest = await askFor(least);
  const half = {
    ...most,
    ...buildSize((kind) => Math.max(least[kind], roundDownResource(kind, most[kind] / 2))),
  };
  if ("refused" in smallest || isTooLarge(smallest) || !isAbove(half)) return smallest;
  const second = await askFor(half);
  return "refused" in second || isTooLarge(second) ? smallest : second;
}

/** The refusal reasons that a smaller worker might avoid. */
const SIZE_REFUSAL_REASONS = /^(busy|vcpus|memory|storage|workers|disk|disk-reserved)$/;

/** Checks whether an offer should be used only if there is no other, because its workers are small or its CUDA is old. */
export const isLastResort = ({ fit }: { readonly fit?: ResourceFit | undefined }): boolean =>
  (fit?.cramped ?? fit?.oldCuda) !== undefined;
