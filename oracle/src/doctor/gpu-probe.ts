import { isDekuperError } from "@dekuper/protocol";
import { PROBE_NODE } from "../cluster/abilities.ts";
import { followKubeconfig } from "../cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../cluster/api/kubernetes-api.ts";
import type { GpuSet, GpuVerdict } from "../cluster/gpu-verdicts.ts";
import { createKubernetesDriver, type KubernetesDriverOptions } from "../cluster/kubernetes-driver.ts";
import type { ClusterMachine } from "../cluster/pools.ts";
import { releaseOf } from "../cluster/settings-secret.ts";
import { kernelCommand, kernelResultOf } from "./gpu-kernel.ts";
import { CPU_SHARE, LeaseProbe, type LeaseWish, STILL_STARTING } from "./lease-probe.ts";
import { type DoctorCheck, failed, passed, reasonOf, warned } from "./report.ts";

export const GPU_POD = "GPU pod";
/** Number of machines that are tested at a time. */
export const MOST_GPU_TESTS = 4;
/** The memory for the kernel test: a base amount for a torch process, plus an amount for each GPU's CUDA context. */
const KERNEL_MIB = { least: 2048, each: 512 };
const REMOVE_MS = 120_000;

/** The free GPUs of one machine. */
export interface GpuMachine extends GpuSet {
  readonly gpus: number;
  readonly gpuModel: string;
  readonly memoryMiB: number;
}

export interface GpuFindings extends GpuVerdict {
  readonly check: DoctorCheck;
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
}

/** Lists the machines whose GPUs can be tested now. `free` must have been computed with the `gpuVerdicts` option. */
export function testableOf(free: readonly ClusterMachine[]): GpuMachine[] {
  const machines = free.flatMap(({ gpuSet, gpus, withheld, gpuModel, memoryMiB }) => {
    const count = withheld?.gpus ?? gpus;
    // A process can use only one MIG slice.
    const tried = /-MIG-/i.test(gpuModel) ? 1 : count;
    return gpuSet && count > 0 ? { ...gpuSet, gpus: tried, gpuModel, memoryMiB } : [];
  });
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
  const { hasUserNamespace, found } = await attempt(options, machine, signal);
  if (found?.state !== "failed" || !hasUserNamespace || found.check.hint === PULL_HINT) return found;
  const plain = (await attempt({ ...options, userNamespaces: false }, machine, signal)).found;
  if (plain === undefined || plain.state === "failed") return plain;
  // Try a user namespace once more, so that a transient fault does not disable them for all tasks.
  const again = (await attempt(options, machine, signal)).found;
  if (again?.state !== "failed") return again;
  const detail = `A pod gets its ${machine.gpuModel || "GPU"} only without a user namespace, so tasks get none`;
  const hint = "NVIDIA does not support user namespaces. A newer container toolkit may allow both.";
  const check = plain.unfit ? plain.check : passed(GPU_POD, detail);
  return { ...plain, check, withoutUserNamespaces: failed(GPU_POD, detail, hint) };
}

const DEVICE_HINT =
  "Install NVIDIA's container toolkit and restart the container runtime, name its RuntimeClass in `runtimeClass`, or cordon the faulty machine.";
const KERNEL_HINT =
  "Check `nvidia-smi` and `dmesg` there. After an update of the driver, reboot the machine.";
const PULL_HINT = "The machine must be able to pull the market's images, and have the disk for them.";

async function attempt(
  options: GpuTestOptions,
  machine: GpuMachine,
  signal: AbortSignal,
): Promise<{ hasUserNamespace: boolean; found: GpuFindings | undefined }> {
  const { startSeconds = 60 } = options;
  const { host, gpus, gpuModel } = machine;
  const api = new KubernetesApi(followKubeconfig(options.kubeconfig));
  const owners = await releaseOf(api, options.settingsSecret, signal);
  const driver = createKubernetesDriver({
    ...options,
    owners,
    node: PROBE_NODE,
    cpuRequestShare: CPU_SHARE,
    holdsEvicted: false,
  });
  const made: LeaseProbe[] = [];
  const begin: Begin = (image, more) => {
    const lease = new LeaseProbe(driver, { image, startSeconds, gpus: { host, gpus, gpuModel }, ...more });
    made.push(lease);
    return lease;
  };
  try {
    await driver.start(signal);
    const hasUserNamespace = (await driver.capacity(signal)).isolation !== "container";
    return { hasUserNamespace, found: await look(begin, options, machine, signal) };
  } finally {
    const until = AbortSignal.timeout(REMOVE_MS); // a separate signal, so that cleanup survives Ctrl-C
    await Promise.allSettled(made.map((lease) => lease.remove(until))); // the next doctor run deletes any leftovers
    await driver.stop();
  }
}

type Begin = (image: string, more?: LeaseWish) => LeaseProbe;

async function look(
  begin: Begin,
  { agentImage, torchImage, isQuick, startSeconds = 60, pullSeconds = startSeconds }: GpuTestOptions,
  { host, gpus, gpuModel, memoryMiB, isSimulated }: GpuMachine,
  signal: AbortSignal,
): Promise<GpuFindings | undefined> {
  const model = gpuModel || "GPU";
  const failure = (problem: string, hint: string): GpuFindings => ({
    state: "failed",
    check: failed(GPU_POD, `${host}: ${problem}`, hint),
  });
  let isKernel = false;
  try {
    const devices = begin(agentImage);
    await devices.start(signal);
    const check = passed(GPU_POD, `A pod gets its ${model}`);
    if (torchImage === undefined || isSimulated) return { state: "passed", check };
    if (isQuick || memoryMiB < KERNEL_MIB.least) return isQuick ? { state: "untested", check } : undefined;
    await devices.release(signal);
    isKernel = true;
    const needed = Math.min(memoryMiB, KERNEL_MIB.least + KERNEL_MIB.each * gpus);
    const kernel = begin(torchImage, {
      program: { command: kernelCommand(gpus), memoryMiB: needed, pullSeconds },
    });
    const { error, unfit } = kernelResultOf(await kernel.run(signal));
    if (error !== undefined) return failure(`a kernel fails: ${error}`, KERNEL_HINT);
    if (unfit === undefined)
      return { state: "passed", check: passed(GPU_POD, `A kernel runs on ${gpus}x ${model}`) };
    const detail = `${host}: the market's PyTorch image needs ${unfit.needs}, and the ${model} has ${unfit.has}`;
    return {
      state: "passed",
      unfit: { ...unfit, image: torchImage },
      check: warned(GPU_POD, detail, "The node sells these GPUs only to tasks with another torch."),
    };
  } catch (error) {
    signal.throwIfAborted();
    if (isDekuperError(error, "CLUSTER_UNREACHABLE")) throw error;
    const reason = String(isDekuperError(error) && error.details.reason);
    if (reason === "Unschedulable" || (isKernel && reason === STILL_STARTING)) return undefined;
    const isOfImage = /Image|Registry/.test(reason);
    return failure(reasonOf(error), isOfImage ? PULL_HINT : isKernel ? KERNEL_HINT : DEVICE_HINT);
  }
}
