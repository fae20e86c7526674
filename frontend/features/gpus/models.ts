import type { MarketNode } from "@dekuper/client/internal";
import type { NodeOffer, Presence } from "@dekuper/protocol";
import type { Address } from "viem";

type OfferedMachine = NodeOffer["machines"][number];

/** All GPUs of one model and memory in the market. */
export interface GpuModel {
  /** Empty for machines without GPUs. */
  readonly model: string;
  readonly memoryGb: number;
  /** What a task file writes for exactly these. */
  readonly wish: string;
  readonly nodes: readonly MarketNode[];
  /** Number of the nodes that are online, and of their free GPUs. */
  readonly online: number;
  readonly free: number;
  /** False if a node has several models: its heartbeat has one count for all. */
  readonly isFreeExact: boolean;
  readonly inOneMachine: number;
  /** The lowest price of one GPU, or else of one vCPU, in token base units per hour. Nodes that are online come first. */
  readonly from: bigint;
  /** The same for the smallest run, which pays for a vCPU beside its GPU. */
  readonly runFrom: bigint;
}

export const gigabytes = (mib: number): string =>
  mib < 1024 ? `${Math.round(mib)} MB` : `${Math.round(mib / 1024)} GB`;

/** The memory in a GPU's name. Drivers report up to a sixteenth less, which error correction takes. */
export function gpuGigabytes(mib = 0): number {
  const named = Math.ceil(mib / 1024 / 8) * 8;
  return named * 1e9 <= mib * 2 ** 20 && named <= 80 ? named : Math.ceil(mib / 1024);
}

/** Lists the models of the machines that `accepts`, the one with most memory first. */
export function modelsOf(
  nodes: readonly MarketNode[],
  presence: ReadonlyMap<Address, Presence>,
  accepts: (machine: OfferedMachine, offer: NodeOffer) => boolean = () => true,
): GpuModel[] {
  const all = nodes.flatMap(({ offer, ...node }) =>
    (offer?.machines ?? []).map((machine) => ({
      node: { ...node, offer },
      offer: offer as NodeOffer,
      machine,
      memoryGb: gpuGigabytes(machine.gpuMemoryMiB),
    })),
  );
  const kinds = Map.groupBy(
    all.filter(({ machine, offer }) => accepts(machine, offer)),
    ({ machine, memoryGb }) => `${machine.gpuModel} ${memoryGb}`,
  );
  const models = [...kinds.values()].map((same): GpuModel => {
    const {
      machine: { gpuModel: model },
      memoryGb,
    } = same[0] as (typeof all)[number];
    const heard = same.filter(({ node }) => presence.has(node.address));
    const byNode = [...Map.groupBy(heard, ({ node }) => node.address)];
    const hasSmaller = all.some((other) => other.machine.gpuModel === model && other.memoryGb < memoryGb);
    const freeAt = ([node, own]: (typeof byNode)[number]) =>
      Math.min(presence.get(node)?.heartbeat.freeGpus ?? 0, gpusOf(own.map(({ machine }) => machine)));
    const lowest = (vCpus: bigint): bigint =>
      (heard.length > 0 ? heard : same)
        .map(
          ({ machine, offer: { rates } }) =>
            vCpus * rates.vCpuHour + (model === "" ? 0n : (machine.gpuHour ?? rates.gpuHour)),
        )
        .reduce((least, rate) => (rate < least ? rate : least));
    return {
      model,
      memoryGb,
      wish: hasSmaller ? `${model} ${memoryGb}GB+` : model,
      nodes: [...new Map([...heard, ...same].map(({ node }) => [node.address, node])).values()],
      online: byNode.length,
      free: byNode.reduce((sum, entry) => sum + freeAt(entry), 0),
      isFreeExact: heard.every(({ offer }) =>
        offer.machines.every(({ gpus, gpuModel }) => gpus === 0 || gpuModel === model),
      ),
      inOneMachine: Math.max(...same.map(({ machine }) => machine.gpus)),
      from: lowest(model === "" ? 1n : 0n),
      runFrom: lowest(1n),
    };
  });
  return models.sort((one, other) => other.memoryGb - one.memoryGb || other.model.localeCompare(one.model));
}

export const gpusOf = (machines: readonly OfferedMachine[] = []): number =>
  machines.reduce((sum, { gpus, count }) => sum + gpus * count, 0);
