import type { MarketNode } from "@dekuper/client/internal/market";
import { listPriceOf } from "@dekuper/client/internal/offers";
import type { Heartbeat, NodeOffer, Presence } from "@dekuper/protocol";
import { advertisedGpuGb, markSimulated, PROTOCOL } from "@dekuper/protocol";
import type { Address } from "viem";
import { counted } from "../../ui/count.ts";

type OfferedMachine = NodeOffer["machines"][number];

/** A summary of all GPUs on the market that share a model and memory size. */
export interface GpuModel {
  /** The GPU model's name. Empty for machines without GPUs. */
  readonly model: string;
  readonly memoryGb: number;
  readonly isSimulated: boolean;
  /** The value of `resources.gpu` that requests this model in a task file. */
  readonly request: string;
  readonly nodes: readonly MarketNode[];
  /** The number of online nodes with this model that the app can order from. `free` is the number of their free GPUs. */
  readonly online: number;
  readonly free: number;
  /** True if no node can be ordered from, and one says that it is drained. */
  readonly isDraining: boolean;
  /** The number of these GPUs at all nodes, and at those that are online. */
  readonly gpus: number;
  readonly onlineGpus: number;
  /** False if `free` is only an upper bound, because a node with several models reports a single count for all of them. */
  readonly isFreeExact: boolean;
  readonly inOneMachine: number;
  /**
   * The lowest hourly list price (see `listPriceOf`), in token base units. Offline nodes count only if none
   * is online.
   */
  readonly from: bigint;
  /** True if these prices are from interruptible nodes. They count only if no other node does, because runs must opt in. */
  readonly isInterruptible: boolean;
}

export const formatMbOrGb = (mib: number): string =>
  mib < 1024 ? `${Math.round(mib)} MB` : `${Math.round(mib / 1024)} GB`;

/** Tells whether a node is online, has this app's protocol number, and is not drained. */
export const canOrderFrom = (heartbeat: Pick<Heartbeat, "protocol" | "health"> | undefined): boolean =>
  heartbeat?.protocol === PROTOCOL && heartbeat.health !== "draining";

export const isDrained = (presence: Presence | undefined): boolean =>
  presence?.heartbeat.health === "draining";

/** Groups the machines that pass `accepts` by GPU model, sorted by GPU memory, largest first. Simulated GPUs follow real ones. */
export function gpuModelsOf(
  nodes: readonly MarketNode[],
  presence: ReadonlyMap<Address, Presence>,
  accepts: (machine: OfferedMachine, offer: NodeOffer) => boolean = () => true,
): GpuModel[] {
  const all = nodes.flatMap(({ offer, ...node }) =>
    (offer?.machines ?? []).map((machine) => ({
      node: { ...node, offer },
      offer: offer as NodeOffer,
      machine,
      memoryGb: advertisedGpuGb(machine.gpuMemoryMiB),
    })),
  );
  const kinds = Map.groupBy(
    all.filter(({ machine, offer }) => accepts(machine, offer)),
    ({ machine, memoryGb }) => markSimulated(`${machine.gpuModel} ${memoryGb}`, machine),
  );
  const models = [...kinds.values()].map((same): GpuModel => {
    const {
      machine: { gpuModel: model, isSimulated = false },
      memoryGb,
    } = same[0] as (typeof all)[number];
    const heard = same.filter(({ node }) => canOrderFrom(presence.get(node.address)?.heartbeat));
    const byNode = [...Map.groupBy(heard, ({ node }) => node.address)];
    const hasSmaller = all.some((other) => other.machine.gpuModel === model && other.memoryGb < memoryGb);
    const freeAt = ([node, own]: (typeof byNode)[number]) =>
      Math.min(presence.get(node)?.heartbeat.freeGpus ?? 0, countGpus(own.map(({ machine }) => machine)));
    const priced = heard.length > 0 ? heard : same;
    const reliable = priced.filter(({ offer }) => offer.interruptible === undefined);
    const lowest = (reliable.length > 0 ? reliable : priced)
      .map(({ machine, offer }) => listPriceOf(machine, offer).ratePerHour)
      .reduce((least, rate) => (rate < least ? rate : least));
    return {
      model,
      memoryGb,
      isSimulated,
      request: hasSmaller ? `${model} ${memoryGb}GB+` : model,
      nodes: [...new Map([...heard, ...same].map(({ node }) => [node.address, node])).values()],
      online: byNode.length,
      free: byNode.reduce((sum, entry) => sum + freeAt(entry), 0),
      isDraining: heard.length === 0 && same.some(({ node }) => isDrained(presence.get(node.address))),
      gpus: countGpus(same.map(({ machine }) => machine)),
      onlineGpus: countGpus(heard.map(({ machine }) => machine)),
      isFreeExact: heard.every(({ offer }) =>
        offer.machines.every(({ gpus, gpuModel }) => gpus === 0 || gpuModel === model),
      ),
      inOneMachine: Math.max(...same.map(({ machine }) => machine.gpus)),
      from: lowest,
      isInterruptible: reliable.length === 0,
    };
  });
  const isRealGpu = ({ model, isSimulated }: GpuModel): number => Number(model !== "" && !isSimulated);
  return models.sort(
    (one, other) =>
      isRealGpu(other) - isRealGpu(one) ||
      other.memoryGb - one.memoryGb ||
      other.model.localeCompare(one.model),
  );
}

export const countGpus = (machines: readonly OfferedMachine[] = []): number =>
  machines.reduce((sum, { gpus, count }) => sum + gpus * count, 0);

/** Words a number of GPUs of a model, such as `2 × H100`. A request for a memory size alone is no model's name. */
export function describeGpus(count: number, model: string): string {
  const [, gigabytes] = /^(\d+)GB\+$/.exec(model) ?? [];
  if (gigabytes) return `${counted(count, "GPU")} with ${gigabytes} GB+`;
  return model === "" ? counted(count, "GPU") : `${count} × ${model}`;
}
