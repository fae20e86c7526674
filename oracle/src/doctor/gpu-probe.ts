import { isDekuperError } from "@dekuper/protocol";
import type { ClusterCapacity, ClusterDriver } from "../cluster/driver.ts";
import type { LeaseProbe } from "./lease-probe.ts";
import { type DoctorCheck, failed, passed, reasonOf } from "./report.ts";

export const GPU_POD = "GPU pod";

/** What a pod with one GPU has shown. */
export interface GpuFindings {
  readonly check: DoctorCheck;
  /** False if all GPUs are in use. */
  readonly isComplete: boolean;
  /** Set if GPUs work only without a user namespace. */
  readonly withoutUserNamespaces?: DoctorCheck;
}

const HINT =
  "Install NVIDIA's container toolkit and restart the container runtime, name its RuntimeClass in `runtimeClass`, or cordon the faulty machine.";

/** Starts a pod with a GPU as for a task, so that its agent checks the device. If that fails in a user namespace, tries without one. */
export async function probeGpu(
  begin: (driver: ClusterDriver, gpuModel: string) => LeaseProbe,
  drivers: { readonly usual: ClusterDriver; readonly plain: ClusterDriver },
  { machines, free, isolation }: ClusterCapacity,
  signal: AbortSignal,
): Promise<GpuFindings> {
  if (machines.every(({ gpus }) => gpus === 0))
    return { check: passed(GPU_POD, "There is no GPU to try"), isComplete: true };
  const inUse = { check: passed(GPU_POD, "Not tried: all GPUs are in use"), isComplete: false };
  const model = free.find(({ gpus }) => gpus > 0)?.gpuModel;
  if (model === undefined) return inUse;
  const problemWith = async (driver: ClusterDriver): Promise<unknown> => {
    const lease = begin(driver, model);
    const problem = await lease.start(signal).catch((error: unknown) => error);
    signal.throwIfAborted();
    await lease.release(signal);
    return problem;
  };
  const works = `A pod gets its ${model || "GPU"}`;
  const problem = await problemWith(drivers.usual);
  if (problem === undefined) return { check: passed(GPU_POD, works), isComplete: true };
  if (isDekuperError(problem) && problem.details.reason === "Unschedulable") return inUse;
  if (isolation === "container" || (await problemWith(drivers.plain)) !== undefined)
    return { check: failed(GPU_POD, reasonOf(problem), HINT), isComplete: true };
  const detail = `${works} only without a user namespace, so tasks get none`;
  return {
    check: passed(GPU_POD, detail),
    isComplete: true,
    withoutUserNamespaces: failed(GPU_POD, detail, "A newer container toolkit with CDI may support both."),
  };
}
