/**
 * The environment variables of a worker's command. They let torchrun, mpirun and Ray find the other workers without extra
 * flags. A task's own `env` overrides the defaults, but not the reserved variables, which describe ranks, hosts and
 * folders.
 */

import type { TaskSpec } from "@dekuper/protocol";
import { saveLimitOf } from "@dekuper/protocol";
import { groupVariables } from "./group-variables.ts";
import { hubKernelVariables, huggingFaceVariables } from "./hub-variables.ts";
import { proxyVariables } from "./proxy-variables.ts";
import { slurmVariables } from "./slurm-variables.ts";
import { type EnvVariableDefinition, type WorkerContext, workerNameOf } from "./variable.ts";

/** Paths of the task's folders. */
export const taskPaths = { input: "/input", output: "/output", checkpoint: "/checkpoint" } as const;

/** torchrun's own default port. */
const MASTER_PORT = "29500";
/** Path of the agent in the task's container. */
export const AGENT_PATH = "/dekuper/bin/agent";
/** Starts commands on other workers, like ssh. */
const REMOTE_SHELL = `${AGENT_PATH} rsh`;
const MPI_HOSTFILE_PATH = "/dekuper/link/hostfile";

/** Placeholder for the IP address of a worker at another provider. */
export const REMOTE_WORKER_ADDRESS = "far";

const defineVariable = (
  name: string,
  value: string | EnvVariableDefinition["value"],
  text: string,
): EnvVariableDefinition => ({
  name,
  text,
  value: typeof value === "string" ? () => value : value,
});

/** The thread count per process. By default, libraries start one thread per CPU of the machine and get throttled. */
const threadsPerProcess: EnvVariableDefinition["value"] = ({ command, resources, workers }) => {
  const [, processes = resources.gpus] = /--nproc[-_]per[-_]node[= ](\d+)/.exec(command.join(" ")) ?? [];
  const [, isPerNode, tasks = 1] =
    /dekuper-sbatch .*?--ntasks(-per-node)?=(\d+)/.exec(command.join(" ")) ?? [];
  const sharers = Math.max(1, Number(processes), Number(tasks) / (isPerNode ? 1 : workers));
  return String(Math.max(1, Math.floor(resources.vCpus / sharers)));
};

/** Useful defaults that the task may override. */
export const defaultVariables: readonly EnvVariableDefinition[] = [
  defineVariable("PYTHONUNBUFFERED", "1", "Python's output appears in the log at once."),
  defineVariable(
    "OMP_NUM_THREADS",
    threadsPerProcess,
    "Threads of torch, NumPy and `nproc`: the vCPUs, shared among the GPUs or among torchrun's processes.",
  ),
  defineVariable("RAYON_NUM_THREADS", threadsPerProcess, "The same for tokenizers."),
  defineVariable(
    "PYTHON_CPU_COUNT",
    ({ resources }) => String(resources.vCpus),
    "`os.cpu_count()` gives the vCPUs, from Python 3.13 on.",
  ),
  defineVariable(
    "UV_BREAK_SYSTEM_PACKAGES",
    "1",
    "`uv pip install --system` also works in images of Debian and Ubuntu.",
  ),
  defineVariable(
    "PIP_BREAK_SYSTEM_PACKAGES",
    "1",
    "`pip install` also works in images of Debian and Ubuntu.",
  ),
  defineVariable("PIP_ROOT_USER_ACTION", "ignore", "pip does not warn about running as root."),
  defineVariable(
    "GIT_CONFIG_PARAMETERS",
    "'safe.directory=*'",
    "git accepts a working folder that belongs to another user.",
  ),
  defineVariable(
    "SETUPTOOLS_SCM_IGNORE_DUBIOUS_OWNER",
    "1",
    "setuptools-scm builds a package in such a folder.",
  ),
  defineVariable(
    "TORCH_ELASTIC_SHUTDOWN_TIMEOUT",
    (spec) => String(saveLimitOf(spec)),
    "torchrun lets its processes finish a save after a stop.",
  ),
  defineVariable(
    "TORCH_DISABLE_NATIVE_JIT",
    "1",
    "Eager torch uses its prebuilt kernels. Its others need a C compiler and Python's headers, which most images lack.",
  ),
  defineVariable("NCCL_DEBUG", "WARN", "NCCL prints a warning if it finds no network between the workers."),
  defineVariable(
    "NCCL_CUMEM_HOST_ENABLE",
    "0",
    "NCCL shares memory through `/dev/shm`. Its other way needs NUMA calls, which pods refuse.",
  ),
  defineVariable("GRPC_DNS_RESOLVER", "native", "Ray resolves the workers' names by `/etc/hosts`."),
  // The OMPI_ variables are for Open MPI up to version 4, and the PRTE_ variables for version 5 and later.
  defineVariable("OMPI_MCA_plm_rsh_agent", REMOTE_SHELL, "`mpirun` reaches the other workers without ssh."),
  defineVariable("OMPI_MCA_plm_rsh_no_tree_spawn", "1", "The same."),
  defineVariable("OMPI_MCA_orte_default_hostfile", MPI_HOSTFILE_PATH, "`mpirun` starts on all workers."),
  defineVariable("OMPI_ALLOW_RUN_AS_ROOT", "1", "`mpirun` agrees to run as root."),
  defineVariable("OMPI_ALLOW_RUN_AS_ROOT_CONFIRM", "1", "The same."),
  defineVariable("PRTE_MCA_plm_ssh_agent", REMOTE_SHELL, "The same for Open MPI 5."),
  defineVariable("PRTE_MCA_plm_ssh_no_tree_spawn", "1", "The same."),
  defineVariable("PRTE_MCA_prte_default_hostfile", MPI_HOSTFILE_PATH, "The same."),
  defineVariable("PRTE_ALLOW_RUN_AS_ROOT", "1", "The same."),
  defineVariable("PRTE_ALLOW_RUN_AS_ROOT_CONFIRM", "1", "The same."),
];

/** Defaults of a task with `interconnect: rdma`. */
export const rdmaVariables: readonly EnvVariableDefinition[] = [
  defineVariable(
    "NCCL_NET",
    "IB",
    "Only with `interconnect: rdma`: NCCL fails if it cannot use the fabric, and does not take TCP.",
  ),
];

/** Defaults of a task with `perGpu`. */
export const sharedGpuVariables: readonly EnvVariableDefinition[] = [
  defineVariable(
    "XLA_PYTHON_CLIENT_PREALLOCATE",
    "false",
    "Only with `perGpu`: JAX takes GPU memory as it needs it, and not 75 % at its start.",
  ),
  defineVariable("TF_FORCE_GPU_ALLOW_GROWTH", "true", "The same for TensorFlow."),
];

/** Returns the ranks of the workers in this attempt. Missing workers are skipped, so torchrun sees a smaller run. */
const activeRanksOf = ({ addresses }: WorkerContext): readonly number[] =>
  [...addresses.keys()].filter((rank) => addresses[rank] !== "");
/** Returns the active ranks at this worker's provider. NCCL and ordinary training scripts work well only among these. */
const sameProviderRanksOf = (place: WorkerContext): readonly number[] =>
  activeRanksOf(place).filter((rank) => place.addresses[rank] !== REMOTE_WORKER_ADDRESS);
const activeWorkerCount: EnvVariableDefinition["value"] = (_, place) => String(activeRanksOf(place).length);
const rankOf: EnvVariableDefinition["value"] = (_, place) => String(activeRanksOf(place).indexOf(place.rank));
const masterHostname: EnvVariableDefinition["value"] = (_, place) =>
  workerNameOf(place, activeRanksOf(place)[0]);

/** Variables that only Dekuper may set: `RESERVED_ENV`. torchrun reads each `PET_` variable like an option. */
export const reservedVariables: readonly EnvVariableDefinition[] = [
  defineVariable("NNODES", activeWorkerCount, "Number of workers."),
  defineVariable("NODE_RANK", rankOf, "Rank of this worker, from 0."),
  defineVariable(
    "NODE_IPS",
    (_, place) =>
      activeRanksOf(place)
        .map((rank) => workerNameOf(place, rank))
        .join(","),
    "Names of all workers, separated by commas.",
  ),
  defineVariable("MASTER_ADDR", masterHostname, "Host where the workers meet."),
  defineVariable("MASTER_PORT", MASTER_PORT, "Port on that host."),
  defineVariable(
    "ATTEMPT",
    (_, { attempt }) => String(attempt),
    "Number of this attempt: 1, then one more after each restart.",
  ),
  defineVariable(
    "PET_NNODES",
    (_, place) => String(sameProviderRanksOf(place).length),
    "`torchrun --nnodes`: the workers at the same provider. So by default, each provider has a process group of its own.",
  ),
  defineVariable(
    "PET_NODE_RANK",
    (_, place) => String(sameProviderRanksOf(place).indexOf(place.rank)),
    "`torchrun --node-rank`",
  ),
  defineVariable(
    "PET_NPROC_PER_NODE",
    ({ resources }) => String(Math.max(1, resources.gpus)),
    "`torchrun --nproc-per-node`: the number of GPUs, or 1.",
  ),
  defineVariable(
    "PET_MASTER_ADDR",
    // Prefer the pod network, which is faster than the route between providers.
    ({ providers }, place) =>
      `${workerNameOf(place, sameProviderRanksOf(place)[0])}${providers === undefined ? "" : ".pod"}`,
    "`torchrun --master-addr`",
  ),
  defineVariable("PET_MASTER_PORT", MASTER_PORT, "`torchrun --master-port`"),
  defineVariable(
    "CHECKPOINT_DIR",
    taskPaths.checkpoint,
    "Folder for checkpoints. The next attempt finds them there.",
  ),
  defineVariable("DEKUPER_INPUT_DIR", taskPaths.input, "The working folder."),
  defineVariable("DEKUPER_OUTPUT_DIR", taskPaths.output, "Folder for results. You get back what is in it."),
  defineVariable(
    "DEKUPER_PROVIDERS",
    ({ providers = 1 }) => String(providers),
    "Number of providers that run the task together.",
  ),
  defineVariable(
    "DEKUPER_PROVIDER",
    (_, { site = 0 }) => String(site),
    "Number of this worker's provider, from 0. Each has the same number of workers, with consecutive ranks.",
  ),
  defineVariable("DEKUPER_TASK_ID", (_, { taskId }) => taskId, "Id of the run on the chain."),
];

/** Returns the variables of a worker's command. The image may add others, and the agent sets `HOME` and `USER` if they are missing. */
export function environmentOf(spec: TaskSpec, place: WorkerContext): Record<string, string> {
  const valuesOf = (variables: readonly EnvVariableDefinition[]) =>
    Object.fromEntries(variables.map(({ name, value }) => [name, value(spec, place)]));
  return {
    ...valuesOf(defaultVariables),
    ...valuesOf(spec.resources.interconnect === "rdma" ? rdmaVariables : []),
    ...valuesOf(spec.perGpu === undefined ? [] : sharedGpuVariables),
    ...valuesOf(spec.network === undefined ? [] : proxyVariables),
    ...huggingFaceVariables(spec),
    ...hubKernelVariables(spec),
    ...slurmVariables(spec),
    ...spec.env,
    ...valuesOf(reservedVariables),
    ...valuesOf(spec.group === undefined ? [] : groupVariables),
    ...(spec.setup === undefined ? {} : { DEKUPER_SETUP: spec.setup }),
  };
}
