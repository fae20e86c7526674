import type { KubeNodeJson } from "./api/kubernetes-api.ts";
import { type MachineSelection, whyHardwareUnfit, whyNotSelected } from "./objects/for-sale.ts";
import { gpuKindsOf } from "./objects/gpus.ts";
import { parseQuantity } from "./objects/quantity.ts";

/** Hardware that the owner means to rent out, but that the node cannot sell. */
export interface UnsoldHardware {
  readonly words: string;
  readonly hint: string;
}

/** Explains each selected machine that is not for sale, or whose GPUs are not. */
export function findUnsoldHardware(nodes: readonly KubeNodeJson[], sale: MachineSelection): UnsoldHardware[] {
  return nodes.flatMap((node) => {
    if (whyNotSelected(node, sale) !== undefined) return [];
    const name = node.metadata?.name;
    const unfit = whyHardwareUnfit(node, sale);
    if (unfit !== undefined) return { words: `${name} is not for sale: it ${unfit.words}`, hint: unfit.hint };
    const others = Object.entries(node.status?.allocatable ?? {})
      .filter(([resource, amount]) => /gpu/i.test(resource) && parseQuantity(amount) > 0)
      .map(([resource]) => resource);
    if (others.length === 0 || gpuKindsOf(node).length > 0) return [];
    return {
      words: `${name} offers ${others.join(" and ")}, so only its processors are for sale`,
      hint: "Dekuper supports only NVIDIA's whole GPUs and MIG slices.",
    };
  });
}
