import { describeThrottling, type GpuThrottling } from "@dekuper/protocol";

export interface MachineThrottling extends GpuThrottling {
  readonly machine: string;
}

/** Returns the owner's warning about a machine's throttled GPUs. */
export function throttlingWarningOf(found: MachineThrottling): {
  readonly words: string;
  readonly hint: string;
} {
  const remedy =
    found.cause === "thermal"
      ? "Check the machine's cooling."
      : `\`nvidia-smi -pl ${found.defaultPowerLimitWatts}\` there restores the default. On a laptop, check the charger and the power profile.`;
  return {
    words: describeThrottling(found, found.machine),
    hint: `Sales continue, but consumers see a warning. ${remedy}`,
  };
}

/** Returns one finding for each machine and cause, with the GPUs of all its workers. */
export function throttlingByMachine(workers: readonly MachineThrottling[]): MachineThrottling[] {
  const merged = new Map<string, MachineThrottling>();
  for (const found of workers.toSorted(
    (one, other) => (one.powerLimitWatts ?? 0) - (other.powerLimitWatts ?? 0),
  )) {
    const key = `${found.machine} ${found.cause}`;
    const slowest = merged.get(key);
    merged.set(key, slowest ? { ...slowest, gpus: slowest.gpus + found.gpus } : found);
  }
  return [...merged.values()];
}
