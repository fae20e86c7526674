import type { KubeNodeJson, KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import type { ClusterCapacity } from "../../cluster/driver.ts";
import { gpuSetOf, measuredGpusOf } from "../../cluster/gpu-verdicts.ts";
import {
  DEVICE_PLUGIN_HINT,
  type MachineSelection,
  machinesForSale,
  whyNotForSale,
} from "../../cluster/objects/for-sale.ts";
import { findUnsoldHardware } from "../../cluster/unsold-hardware.ts";
import { gpuHourlyPrice, type PriceList } from "../../offers/plan/prices.ts";
import { type DoctorCheck, failed, passed, warned } from "./report.ts";

/** The largest tolerated clock skew. Billing is by the second, and clients ignore heartbeats that are 30 s old. */
const MAX_CLOCK_SKEW_MS = 5_000;
const MAX_SHOWN_MACHINES = 5;

/** Compares the API server's clock with this machine's. */
export async function checkClock(api: KubernetesApi, signal: AbortSignal): Promise<DoctorCheck> {
  const before = Date.now();
  const theirs = await api.clock(signal);
  return checkClockSkew("clock", "The API server's clock", theirs, before, Date.now());
}

/**
 * Checks a remote clock for skew. It read `told`, rounded down to the second, between the local times `before` and
 * `after`. All three are Unix milliseconds.
 */
export function checkClockSkew(
  check: string,
  whose: string,
  told: number,
  before: number,
  after: number,
): DoctorCheck {
  const skew = told > after ? told - after : Math.max(0, before - (told + 1000));
  if (skew <= MAX_CLOCK_SKEW_MS) return passed(check, `${whose} agrees with this machine's`);
  return failed(
    check,
    `${whose} is ${Math.round(skew / 1000)} s ${told > after ? "ahead" : "behind"}`,
    "Synchronize the clocks of all machines, for example with chrony. Consumers pay by the second.",
  );
}

/** Checks that at least one machine can hold a task. */
export function checkTaskCapacity({ machines }: ClusterCapacity): DoctorCheck {
  const [largest] = machines;
  if (largest === undefined)
    return failed(
      "allocator",
      "No machine takes pods",
      "Add a machine, or uncordon one: `kubectl get nodes` shows taints and states.",
    );
  const { vCpus, memoryMiB, storageMiB } = largest;
  const detail = `The largest machine has ${vCpus} vCPUs, ${memoryMiB} MiB memory and ${storageMiB} MiB storage for tasks`;
  return vCpus > 0 && memoryMiB > 0 && storageMiB > 0
    ? passed("allocator", detail)
    : failed(
        "allocator",
        detail,
        "A task needs all three. `kubectl describe node` shows which pods use them.",
      );
}

/** Checks that at least one machine is for sale, and lists the others with the reason why they are not. */
export function checkMachines(nodes: readonly KubeNodeJson[], sale: MachineSelection): DoctorCheck {
  const left = nodes.flatMap((node) => {
    const why = whyNotForSale(node, sale);
    return why === undefined ? [] : [`${node.metadata?.name} ${why}`];
  });
  const more = left.length > MAX_SHOWN_MACHINES ? ["and more"] : [];
  const detail = [
    `${nodes.length - left.length} of ${nodes.length} are for sale`,
    ...left.slice(0, MAX_SHOWN_MACHINES),
    ...more,
  ].join("; ");
  return left.length < nodes.length
    ? passed("machines", detail)
    : failed(
        "machines",
        detail,
        findUnsoldHardware(nodes, sale)[0]?.hint ??
          "`nodeSelector` and `tolerations` choose machines. GPUs must be whole, and have a device plugin.",
      );
}

/** Warns if GPUs have a price but no machine for sale has a GPU. */
export function checkGpuPrice(hasGpus: boolean, rates: PriceList | undefined): DoctorCheck | undefined {
  const prices = [rates?.gpuHour ?? 0n, ...Object.values(rates?.gpus ?? {})];
  if (hasGpus || prices.every((price) => price === 0n)) return undefined;
  return warned("gpus", "GPUs have a price, but no machine for sale has one", DEVICE_PLUGIN_HINT);
}

/** Checks that the GPUs for sale have the label by which consumers order a model, and a price. */
export function checkGpus(
  nodes: readonly KubeNodeJson[],
  sale: MachineSelection & { readonly rates?: PriceList } = {},
): DoctorCheck {
  const kinds = machinesForSale(nodes, sale)
    .filter((node) => !sale.gpuVerdicts?.get(gpuSetOf(node).id)?.isMisdescribed)
    .flatMap((node) => measuredGpusOf(node, sale.gpuVerdicts));
  const [unsold] = findUnsoldHardware(nodes, sale);
  const counts = new Map<string, number>();
  for (const { gpuModel: model, count } of kinds) counts.set(model, (counts.get(model) ?? 0) + count);
  if (counts.size === 0 && unsold) return warned("gpus", unsold.words, unsold.hint);
  const hasTestedGpus = Boolean(sale.gpuVerdicts?.size); // their own check gives the cause
  if (counts.size === 0)
    return checkGpuPrice(hasTestedGpus, sale.rates) ?? passed("gpus", "No GPUs are for sale");
  const detail = [...counts].map(([model, count]) => `${count}x ${model || "unknown model"}`).join(", ");
  if (counts.has(""))
    return failed(
      "gpus",
      detail,
      "Install NVIDIA's GPU feature discovery: it labels machines with the model.",
    );
  const { rates } = sale;
  const unpriced = rates && kinds.find((kind) => gpuHourlyPrice(kind, rates) === 0n);
  if (unpriced === undefined && unsold) return warned("gpus", `${detail}; ${unsold.words}`, unsold.hint);
  return unpriced === undefined
    ? passed("gpus", detail)
    : failed(
        "gpus",
        `${detail}; ${unpriced.gpuModel} has no price`,
        "Give it one in `rates.gpus`. Until then it is not for sale.",
      );
}
