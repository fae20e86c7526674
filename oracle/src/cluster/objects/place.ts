import { type GpuKind, hasCapability, isGpuWanted, runsCuda } from "@dekuper/protocol";
import type { V1NodeSelectorRequirement, V1NodeSelectorTerm } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../api/kubernetes-api.ts";
import type { LeasePodsRequest } from "../driver.ts";
import { gpuSetOf, HOSTNAME_LABEL, machineHostnameOf, measuredGpusOf } from "../gpu-verdicts.ts";
import { machinePoolOf } from "../pools.ts";
import { usesIncompatibleImage } from "../unfit-image.ts";
import { type MachineSelection, machinesForSale, rdmaFabricOf, whyHardwareUnfit } from "./for-sale.ts";
import {
  absentLabels,
  driverCudaVersionOf,
  GPU_MODEL_LABELS,
  GPU_RESOURCE,
  gpuKindsOf,
  type OfferedGpus,
  sharesGpus,
  UNSHARED_GPU_REQUIREMENTS,
} from "./gpus.ts";

/** Where a lease's workers may run. */
export interface PodPlacement {
  /** The extended resource by which the workers request GPUs. */
  readonly resource: string;
  /** Node affinity terms, of which a machine must match one. If unset, any machine will do. */
  readonly terms?: readonly V1NodeSelectorTerm[];
  /** What each of a worker's GPUs must turn out to be. Unset for the node's own pods, which take what they find. */
  readonly gpuKinds?: readonly GpuKind[];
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
  { envelope, pools, host, sharedGpu }: LeasePodsRequest,
  nodes: readonly KubeNodeJson[],
  sale: MachineSelection = {},
): PodPlacement {
  const { gpus, gpuModel, cuda, capability, interconnect } = envelope.resources;
  if (sharedGpu !== undefined) {
    const matchFields = [{ key: "metadata.name", operator: "In", values: [sharedGpu.machine] }];
    return { resource: GPU_RESOURCE, terms: [{ matchFields }] };
  }
  if (gpus === 0 && pools === undefined) return { resource: GPU_RESOURCE };
  const forSale = machinesForSale(nodes, sale);
  const found = forSale.flatMap((node) => {
    const kinds = measuredGpusOf(node, sale.gpuVerdicts);
    const [fabric, driver] = [rdmaFabricOf(node, sale), driverCudaVersionOf(node)];
    if (!runsCuda(driver?.version, cuda) || (host !== undefined && host !== machineHostnameOf(node)))
      return [];
    const verdict = sale.gpuVerdicts?.get(gpuSetOf(node).id);
    const isBarred = verdict?.state !== "passed" || usesIncompatibleImage(verdict.unfit, envelope);
    const barred =
      gpus > 0 && sale.gpuVerdicts !== undefined && isBarred ? machineHostnameOf(node) : undefined;
    // An ordered lease must get its pods even before the test has measured the GPUs again, as after a daemon restart.
    const isCapable = (kind: GpuKind): boolean =>
      hasCapability({ ...kind, isSimulated: gpuSetOf(node).isSimulated }, capability) ||
      (kind.capability === undefined && sale.gpuVerdicts !== undefined && verdict?.state !== "passed");
    const more = {
      ...(cuda !== undefined && driver?.labels),
      ...((interconnect ?? host) !== undefined && { [HOSTNAME_LABEL]: machineHostnameOf(node) }),
    };
    return (kinds.length > 0 ? kinds : [NO_GPUS])
      .filter((kind) => pools?.includes(machinePoolOf({ ...kind, fabric })) ?? true)
      .filter((kind) => gpus === 0 || (kind.count > 0 && isGpuWanted(gpuModel, kind) && isCapable(kind)))
      .filter(({ count }) => interconnect === undefined || (fabric !== undefined && count === gpus))
      .map((kind) => ({ ...kind, node, barred, labels: { ...kind.labels, ...more } }));
  });
  // Exclude machines only if some machine has passed the GPU test. After a daemon restart none has been tested yet, and an
  // ordered lease must still get its pods.
  const cleared = found.find(({ barred }) => barred === undefined);
  const resource = (cleared ?? found[0])?.resource ?? GPU_RESOURCE;
  const accepted = found.filter((kind) => gpus === 0 || kind.resource === resource);
  const sets: OfferedGpus["labels"][] = accepted.map(({ labels }) => labels);
  // Machines with the same labels may have other GPUs. Sharing is excluded by its own labels.
  const misdescribed = nodes.filter(
    (node) => gpuKindsOf(node).length > 0 && !sharesGpus(node) && whyHardwareUnfit(node, sale),
  );
  const acceptedNodes = new Set(accepted.map(({ node }) => node));
  const lookalikes = [...forSale, ...misdescribed].filter(
    (node) => !acceptedNodes.has(node) && sets.some((labels) => hasLabels(node, labels)),
  );
  const values = [
    ...(cleared ? found.flatMap(({ barred }) => barred ?? []) : []),
    ...lookalikes.map(machineHostnameOf),
  ];
  const limits = [
    ...UNSHARED_GPU_REQUIREMENTS,
    ...(values.length > 0 ? [{ key: HOSTNAME_LABEL, operator: "NotIn", values }] : []),
  ];
  // No machine matches. Select the requested GPU model anyway, so that the pod stays pending and reports why.
  if (sets.length === 0)
    sets.push({ [`${GPU_RESOURCE}.product`]: gpuModel.replace(/\W+/g, "").slice(0, 63) || "none" });
  const terms = sets.map((labels) => ({
    matchExpressions: [...nodeSelectorRequirementsOf(labels), ...limits],
  }));
  const gpuKinds = distinct(accepted.map(({ gpuModel, gpuMemoryMiB }) => ({ gpuModel, gpuMemoryMiB })));
  const isCompared = gpus > 0 && host === undefined && gpuKinds.length > 0;
  return { resource, terms: distinct(terms), ...(isCompared && { gpuKinds }) };
}

function distinct<Value>(values: readonly Value[]): Value[] {
  return [...new Map(values.map((value) => [JSON.stringify(value), value])).values()];
}

function hasLabels({ metadata }: KubeNodeJson, labels: OfferedGpus["labels"]): boolean {
  return Object.entries(labels).every(([key, value]) => metadata?.labels?.[key] === value);
}

function nodeSelectorRequirementsOf(labels: OfferedGpus["labels"]): V1NodeSelectorRequirement[] {
  return Object.entries(labels).map(([key, value]) =>
    value === undefined ? { key, operator: "DoesNotExist" } : { key, operator: "In", values: [value] },
  );
}
