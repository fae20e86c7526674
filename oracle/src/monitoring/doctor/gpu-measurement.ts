import { describeDevices, type GpuDevice, isMigSlice, measuredKindOf } from "../../cluster/gpu-devices.ts";
import type { GpuSet, GpuVerdict } from "../../cluster/gpu-verdicts.ts";
import {
  type MachineSelection,
  MIXED_GPUS_HINT,
  whyArchitectureUnfit,
} from "../../cluster/objects/for-sale.ts";
import type { LeaseObservation } from "../../cluster/observation.ts";
import { type DoctorCheck, failed, warned } from "./report.ts";

/** The GPUs that a test pod has asked for, by their labelled model. */
export interface TestedGpus extends Pick<GpuSet, "host" | "wholeGpus"> {
  readonly gpus: number;
  readonly gpuModel: string;
  /** What earlier tests have measured. A test gets only the GPUs that are free, so it may take several to see them all. */
  readonly earlier?: readonly GpuDevice[] | undefined;
}

type GpuTestResult = GpuVerdict & { readonly check: DoctorCheck };

/** Adds what a test pod has measured to its result, and fails a machine that no offer could describe. */
export function withMeasurement(
  result: GpuTestResult,
  hardware: NonNullable<LeaseObservation["hardware"]>,
  tested: TestedGpus,
  sale: MachineSelection = {},
): GpuTestResult {
  const { host, gpus, gpuModel, wholeGpus = gpus, earlier = [] } = tested;
  const misdescribed = (words: string, hint: string): GpuTestResult => ({
    state: "failed",
    isMisdescribed: true,
    check: failed(result.check.check, `${host} is not for sale: it ${words}`, hint),
  });
  const foreign = whyArchitectureUnfit(hardware.architecture, sale);
  if (foreign !== undefined) return misdescribed(foreign.words, foreign.hint);
  if (hardware.gpus.length < gpus)
    return misdescribed(
      `gives only ${hardware.gpus.length} to a pod that asks for ${gpus} GPUs`,
      "Its device plugin offers a card several times, or a card has failed. Compare `nvidia-smi -L` with `kubectl describe node`.",
    );
  const measured = hardware.gpus.filter(({ name }) => name !== undefined);
  if (measured.length === 0 || isMigSlice(tested)) return result;
  const busy = earlier.filter(({ uuid }) => !measured.some((device) => device.uuid === uuid));
  const devices = [...measured, ...busy.slice(0, Math.max(0, wholeGpus - measured.length))];
  const kind = measuredKindOf(devices, tested);
  if (kind === undefined)
    return { ...misdescribed(`has ${describeDevices(devices)}`, MIXED_GPUS_HINT), devices };
  if ([kind.gpuModel, ""].includes(gpuModel) || result.check.hint) return { ...result, devices };
  const detail = `${host} is labelled ${gpuModel}, but has ${describeDevices(devices)}`;
  const hint = "The node sells what it has measured. Check that its price is right.";
  return { ...result, devices, check: warned(result.check.check, detail, hint) };
}
