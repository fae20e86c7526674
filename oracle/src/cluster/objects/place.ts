import { isGpuWanted, runsCuda } from "@dekuper/protocol";
import type { V1NodeSelectorRequirement, V1NodeSelectorTerm } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../api/kubernetes-api.ts";
import type { LeasePodsRequest } from "../driver.ts";
import { gpuSetOf, HOSTNAME_LABEL, machineHostnameOf } from "../gpu-verdicts.ts";
import { machinePoolOf } from "../pools.ts";
import { usesIncompatibleImage } from "../unfit-image.ts";
import { type MachineSelection, machinesForSale, rdmaFabricOf } from "./for-sale.ts";
import {
  absentLabels,
  driverCudaVersionOf,
  GPU_MODEL_LABELS,
  GPU_RESOURCE,
  gpuKindsOf,
  type OfferedGpus,
  UNSHARED_GPU_REQUIREMENTS,
} from "./gpus.ts";

/** Where a lease's workers may run. */
export interface PodPlacement {
  /** The extended resource by which the workers request GPUs. */
  readonly resource: string;
  /** Node affinity terms, of which a machine must match one. If unset, any machine will do. */
  readonly terms?: readonly V1NodeSelectorTerm[];
}

const NO_GPUS: OfferedGpus = {
  resource: GPU_RESOURCE,
  count: 0,
  gpuModel: "",
  labels: absentLabels(GPU_MODEL_LABELS),
};

/**
 * Builds the node affinity for the kinds of machines that a task accepts and pays for. It selects them by label, so that a
 * new machine can replace a lost one.
 */
export function podPlacementOf(
  { envelope, pools, host }: LeasePodsRequest,
  nodes: readonly KubeNodeJson[],
  sale: MachineSelection = {},
): PodPlacement {
  const { gpus, gpuModel, cuda, interconnect } = envelope.resources;
  if (gpus === 0 && pools === undefined) return { resource: GPU_RESOURCE };
  const found = machinesForSale(nodes, sale).flatMap((node) => {
    const [kinds, fabric, driver] = [gpuKindsOf(node), rdmaFabricOf(node, sale), driverCudaVersionOf(node)];
    if (!runsCuda(driver?.version, cuda) || (host !== undefined && host !== machineHostnameOf(node)))
      return [];
    const verdict = sale.gpuVerdicts?.get(gpuSetOf(node).id);
    const isBarred = verdict?.state !== "passed" || usesIncompatibleImage(verdict.unfit, envelope);
    const barred =
      gpus > 0 && sale.gpuVerdicts !== undefined && isBarred ? machineHostnameOf(node) : undefined;
    const more = {
      ...(cuda !== undefined && driver?.labels),
      ...((interconnect ?? host) !== undefined && { [HOSTNAME_LABEL]: machineHostnameOf(node) }),
    };
    return (kinds.length > 0 ? kinds : [NO_GPUS])
      .filter((kind) => pools?.includes(machinePoolOf({ ...kind, fabric })) ?? true)
      .filter((kind) => gpus === 0 || (kind.count > 0 && isGpuWanted(gpuModel, kind)))
      .filter(({ count }) => interconnect === undefined || (fabric !== undefined && count === gpus))
      .map(({ resource, labels }) => ({ resource, barred, labels: { ...labels, ...more } }));
  });
  // Exclude machines only if some machine has passed the GPU test. After a daemon restart none has been tested yet, and an
  // ordered lease must still get its pods.
  const cleared = found.find(({ barred }) => barred === undefined);
  const values = cleared ? found.flatMap(({ barred }) => barred ?? []) : [];
  const limits = [
    ...UNSHARED_GPU_REQUIREMENTS,
    ...(values.length > 0 ? [{ key: HOSTNAME_LABEL, operator: "NotIn", values }] : []),
  ];
  const resource = (cleared ?? found[0])?.resource ?? GPU_RESOURCE;
  const sets: OfferedGpus["labels"][] = found
    .filter((kind) => gpus === 0 || kind.resource === resource)
    .map(({ labels }) => labels);
  // No machine matches. Select the requested GPU model anyway, so that the pod stays pending and reports why.
  if (sets.length === 0)
    sets.push({ [`${GPU_RESOURCE}.product`]: gpuModel.replace(/\W+/g, "").slice(0, 63) || "none" });
  const terms = sets.map((labels) => ({
    matchExpressions: [...nodeSelectorRequirementsOf(labels), ...limits],
  }));
  return { resource, terms: [...new Map(terms.map((term) => [JSON.stringify(term), term])).values()] };
}

function nodeSelectorRequirementsOf(labels: OfferedGpus["labels"]): V1NodeSelectorRequirement[] {
  return Object.entries(labels).map(([key, value]) =>
    value === undefined ? { key, operator: "DoesNotExist" } : { key, operator: "In", values: [value] },
  );
}
