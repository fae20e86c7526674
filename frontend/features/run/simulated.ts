import { type GpuKind, isGpuWanted } from "@dekuper/protocol";

/** Whether all of a provider's GPUs that a run may have got are simulated. A lease does not name its machine. */
export function hasOnlySimulated(
  machines: readonly (GpuKind & { readonly gpus: number })[],
  wanted: string,
): boolean {
  const possible = machines.filter((machine) => machine.gpus > 0 && isGpuWanted(wanted, machine));
  return possible.length > 0 && possible.every(({ isSimulated }) => isSimulated);
}
