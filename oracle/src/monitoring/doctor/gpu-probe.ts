import { isDekuperError, isLabImage, throttlingOf } from "@dekuper/protocol";
import { PROBE_OPERATOR_ADDRESS } from "../../cluster/abilities.ts";
import { reloadingKubeconfig } from "../../cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { isMigSlice } from "../../cluster/gpu-devices.ts";
import type { GpuSet, GpuVerdict } from "../../cluster/gpu-verdicts.ts";
import { createKubernetesDriver, type KubernetesDriverOptions } from "../../cluster/kubernetes-driver.ts";
import type { ClusterMachine } from "../../cluster/pools.ts";
import { helmOwnerReferences } from "../../cluster/settings-secret.ts";
import type { GpuIncompatibleImage } from "../../cluster/unfit-image.ts";
import { GPUS_IN_USE_REASON } from "../../cluster/workers/reasons.ts";
import { type MachineThrottling, throttlingWarningOf } from "../../offers/availability/throttling.ts";
import { kernelCommand, kernelResultOf } from "./gpu-kernel.ts";
import { type TestedGpus, withMeasurement } from "./gpu-measurement.ts";
import {
  LeaseProbe,
  STILL_STARTING_REASON,
  TEST_POD_CPU_SHARE,
  type TestLeaseOptions,
} from "./lease-probe.ts";
import { type DoctorCheck, failed, passed, summarizeError, warned } from "./report.ts";

export const GPU_CHECK_NAME = "GPU pod";
/** Number of machines that are tested at a time. */
export const MAX_CONCURRENT_GPU_TESTS = 4;
/** The memory for the kernel test: a base amount for a torch process, plus an amount for each GPU's CUDA context. */
const KERNEL_TEST_MEMORY_MIB = { least: 2048, each: 512 };
const CLEANUP_TIMEOUT_MS = 120_000;

/** The free GPUs of one machine. */
export interface GpuMachine extends GpuSet, TestedGpus {
  readonly memoryMiB: number;
}

export interface GpuFindings extends GpuVerdict {
  readonly check: DoctorCheck;
  readonly throttling?: readonly MachineThrottling[] | undefined;
  /** A failed check that explains why user namespaces must be off. Set if the GPUs work only without them. */
  readonly withoutUserNamespaces?: DoctorCheck | undefined;
}

export interface GpuTestOptions extends Omit<KubernetesDriverOptions, "node"> {
  /** The daemon's settings Secret: see `DoctorOptions`. */
  readonly settingsSecret?: string | undefined;
  /** The market's PyTorch image. Without one, the agent's check of the devices is the whole test. */
  readonly torchImage?: string | undefined;
  /** If true, only the devices are checked. This skips the kernel test, which may have to wait for an image pull. */
  readonly isQuick?: boolean;
  /** The timeout for a pod to start. Default: 60. `pullSeconds` applies to the `torchImage` pod, and defaults to this value. */
  readonly startSeconds?: number;
  readonly pullSeconds?: number;
  /** Called if the test cannot run, because a GPU is in use outside Kubernetes. */
  readonly onGpusInUse?: () => void;
}

/** Lists the machines whose GPUs can be tested now. `free` must have been computed with the `gpuVerdicts` option. */
export function testableGpuMachines(free: readonly ClusterMachine[]): GpuMachine[] {
  const machines = free.flatMap(({ gpuSet, gpus, withheld, memoryMiB, ...kind }) => {
    const count = withheld?.gpus ?? gpus;
    const { gpuModel } = kind.labelled ?? kind;
    // A process can use only one MIG slice.
    const tried = isMigSlice(kind) ? 1 : count;
    return gpuSet && count > 0 ? { ...gpuSet, gpus: tried, gpuModel, memoryMiB } : [];
  });
  // A machine's last kind is tested. That should be its whole GPUs, because only those are measured.
  machines.sort((one, other) => Number(isMigSlice(other)) - Number(isMigSlice(one)));
  return [...new Map(machines.map((machine) => [machine.id, machine])).values()];
}

/**
 * Tests a machine's free GPUs in pods like those of a task: the agent checks the devices, and then a kernel runs on each.
 * If that fails in a user namespace, the test is repeated without one. Returns undefined if the GPUs were taken in the
 * meantime, or the image is still being pulled.
 */
export async function testGpus(
  options: GpuTestOptions,
  machine: GpuMachine,
  signal: AbortSignal,
): Promise<GpuFindings | undefined> {
  const { hasUserNamespace, found } = await testGpusOnce(options, machine, signal);
  if (
    found?.state !== "failed" ||
    !hasUserNamespace ||
    found.isMisdescribed ||
    found.check.hint === PULL_FAILURE_HINT
  )
    return found;
  const plain = (await testGpusOnce({ ...options, userNamespaces: false }, machine, signal)).found;
  if (plain === undefined || plain.state === "failed") return plain;
  // Try a user namespace once more, so that a transient fault does not disable them for all tasks.
  const again = (await testGpusOnce(options, machine, signal)).found;
  if (again?.state !== "failed") return again;
  const detail = `A pod gets its ${machine.gpuModel || "GPU"} only without a user namespace, so tasks get none`;
  const hint = `NVIDIA does not support user namespaces. A newer container toolkit may allow both. The error with one: ${again.check.detail}`;
  const check = plain.check.hint ? plain.check : passed(GPU_CHECK_NAME, detail);
  return { ...plain, check, withoutUserNamespaces: failed(GPU_CHECK_NAME, detail, hint) };
}

export const throttlingChecksOf = (found: readonly MachineThrottling[]): DoctorCheck[] =>
  found.map(throttlingWarningOf).map(({ words, hint }) => warned("GPU speed", words, hint));

const DEVICE_FAILURE_HINT =
  "Install NVIDIA's container toolkit and restart the container runtime, set `runtimeClass` to its RuntimeClass (or to none, with CDI), or cordon the faulty machine.";
const KERNEL_FAILURE_HINT =
  "Check `nvidia-smi` and `dmesg` there. After an update of the driver, reboot the machine.";
const UNFIT_IMAGE_HINT = "The node sells these GPUs only to tasks with another torch.";
const PULL_FAILURE_HINT = "The machine must be able to pull the market's images, and have the disk for them.";

async function testGpusOnce(
  options: GpuTestOptions,
  machine: GpuMachine,
  signal: AbortSignal,
): Promise<{ hasUserNamespace: boolean; found: GpuFindings | undefined }> {
  const { startSeconds = 60 } = options;
  const { host, gpus, gpuModel } = machine;
  const api = new KubernetesApi(reloadingKubeconfig(options.kubeconfig));
  const owners = await helmOwnerReferences(api, options.settingsSecret, signal);
  const driver = createKubernetesDriver({
    ...options,
    owners,
    node: PROBE_OPERATOR_ADDRESS,
    cpuRequestShare: TEST_POD_CPU_SHARE,
    holdsEvicted: false,
    policyGate: "off", // these pods run only the market's own images
  });
  const made: LeaseProbe[] = [];
  const begin: CreateTestLease = (image, more) => {
    const lease = new LeaseProbe(driver, { image, startSeconds, gpus: { host, gpus, gpuModel }, ...more });
    made.push(lease);
    return lease;
  };
  try {
    await driver.start(signal);
    const hasUserNamespace = (await driver.capacity(signal)).isolation !== "container";
    const found = await runGpuTestPods(begin, options, machine, signal);
    const hardware = made.findLast((lease) => lease.hardware)?.hardware;
    const throttling = throttlingOf(hardware?.gpus).map((one) => ({ ...one, machine: host }));
    return {
      hasUserNamespace,
      found:
        found && hardware ? { ...withMeasurement(found, hardware, machine, options), throttling } : found,
    };
  } finally {
    const until = AbortSignal.timeout(CLEANUP_TIMEOUT_MS); // a separate signal, so that cleanup survives Ctrl-C
    await Promise.allSettled(made.map((lease) => lease.remove(until))); // the next doctor run deletes any leftovers
    await driver.stop();
  }
}

type CreateTestLease = (image: string, more?: TestLeaseOptions) => LeaseProbe;

async function runGpuTestPods(
  begin: CreateTestLease,
  {
    agentImage,
    torchImage,
    isQuick,
    onGpusInUse,
    startSeconds = 60,
    pullSeconds = startSeconds,
  }: GpuTestOptions,
  machine: GpuMachine,
  signal: AbortSignal,
): Promise<GpuFindings | undefined> {
  const { host, gpus, gpuModel, memoryMiB, isSimulated } = machine;
  const model = gpuModel || "GPU";
  const failure = (problem: string, hint: string): GpuFindings => ({
    state: "failed",
    check: failed(GPU_CHECK_NAME, `${host}: ${problem}`, hint),
  });
  let isKernel = false;
  try {
    const devices = begin(agentImage);
    await devices.start(signal);
    const check = passed(GPU_CHECK_NAME, `A pod gets its ${model}`);
    if (torchImage === undefined || isSimulated) return { state: "passed", check };
    if (isQuick || memoryMiB < KERNEL_TEST_MEMORY_MIB.least)
      return isQuick ? { state: "untested", check } : undefined;
    await devices.release(signal);
    isKernel = true;
    const needed = Math.min(memoryMiB, KERNEL_TEST_MEMORY_MIB.least + KERNEL_TEST_MEMORY_MIB.each * gpus);
    const kernel = begin(torchImage, {
      program: { command: kernelCommand(gpus), memoryMiB: needed, pullSeconds },
    });
    const { error, unfit } = kernelResultOf(await kernel.run(signal));
    if (error !== undefined) return failure(`a kernel fails: ${error}`, KERNEL_FAILURE_HINT);
    return findingsAfterKernel(machine, torchImage, unfit);
  } catch (error) {
    signal.throwIfAborted();
    if (isDekuperError(error, "CLUSTER_UNREACHABLE")) throw error;
    const reason = String(isDekuperError(error) && error.details.reason);
    if (reason === GPUS_IN_USE_REASON) return void onGpusInUse?.();
    if (reason === "Unschedulable" || (isKernel && reason === STILL_STARTING_REASON)) return undefined;
    const isOfImage = /Image|Registry/.test(reason);
    return failure(
      summarizeError(error),
      isOfImage ? PULL_FAILURE_HINT : isKernel ? KERNEL_FAILURE_HINT : DEVICE_FAILURE_HINT,
    );
  }
}

/** Judges GPUs on which a kernel has run. `unfit` is set if the image's CUDA build does not support them. */
export function findingsAfterKernel(
  { host, gpus, gpuModel, addsCudaTorch }: GpuMachine,
  torchImage: string,
  unfit?: Omit<GpuIncompatibleImage, "image">,
): GpuFindings {
  const model = gpuModel || "GPU";
  if (isLabImage(torchImage) && !addsCudaTorch)
    return {
      state: "passed",
      unfit: { image: torchImage, needs: "a CUDA build", has: "only the CPU build" },
      check: warned(
        GPU_CHECK_NAME,
        `${host}: only the embedded cluster adds CUDA to the lab's PyTorch image`,
        UNFIT_IMAGE_HINT,
      ),
    };
  if (unfit === undefined)
    return { state: "passed", check: passed(GPU_CHECK_NAME, `A kernel runs on ${gpus}x ${model}`) };
  const detail = `${host}: the market's PyTorch image needs ${unfit.needs}, and the ${model} has ${unfit.has}`;
  return {
    state: "passed",
    unfit: { ...unfit, image: torchImage },
    check: warned(GPU_CHECK_NAME, detail, UNFIT_IMAGE_HINT),
  };
}
