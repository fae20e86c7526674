import { type GpuKind, isGpuWanted } from "@dekuper/protocol";

type Machines = readonly (GpuKind & { readonly gpus: number })[];

/** Returns the machines that a run may have got. A lease does not name its machine. */
const candidatesOf = (machines: Machines, wanted: string): Machines =>
  machines.filter((machine) => machine.gpus > 0 && isGpuWanted(wanted, machine));

/** Whether all of a provider's GPUs that a run may have got are simulated. */
export function hasOnlySimulated(machines: Machines, wanted: string): boolean {
  const possible = candidatesOf(machines, wanted);
  return possible.length > 0 && possible.every(({ isSimulated }) => isSimulated);
}

/** Returns a run's GPU model before its driver has reported it, if the provider has only one that fits. */
export function onlyModelOf(machines: Machines, wanted: string): string | undefined {
  const [model, ...others] = new Set(candidatesOf(machines, wanted).map(({ gpuModel }) => gpuModel));
  return others.length === 0 ? model : undefined;
}
