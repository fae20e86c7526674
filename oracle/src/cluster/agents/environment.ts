/**
 * The environment variables of a worker's command. They let torchrun, mpirun and Ray find the other workers without extra
 * flags. A task's own `env` overrides the defaults, but not the reserved variables, which describe ranks, hosts and
 * folders.
 */

import { graceOf, type TaskSpec } from "@dekuper/protocol";
import { hubVariables } from "./hub-variables.ts";
import { proxyVariables } from "./proxy-variables.ts";
import type { Variable, WorkerPlace } from "./variable.ts";

/** Paths of the task's folders. */
export const taskPaths = { input: "/input", output: "/output", checkpoint: "/checkpoint" } as const;

/** torchrun's own default port. */
const MASTER_PORT = "29500";
/** Path of the agent in the task's container. */
export const AGENT = "/dekuper/bin/agent";
/** Starts commands on other workers, like ssh. */
const REMOTE_SHELL = `${AGENT} rsh`;
const MPI_HOSTS = "/dekuper/link/hostfile";

/** Placeholder for the IP address of a worker at another provider. */
export const FAR = "far";

const variable = (name: string, value: string | Variable["value"], text: string): Variable => ({
  name,
  text,
  value: typeof value === "string" ? () => value : value,
});

/** The thread count per process. By default, libraries start one thread per CPU of the machine and get throttled. */
const threads: Variable["value"] = ({ command, resources }) => {
  const [, processes = resources.gpus] = /--nproc[-_]per[-_]node[= ](\d+)/.exec(command.join(" ")) ?? [];
  return String(Math.max(1, Math.floor(resources.vCpus / Math.max(1, Number(processes)))));
};

/** Useful defaults that the task may override. */
export const usualVariables: readonly Variable[] = [
  variable("PYTHONUNBUFFERED", "1", "Python's output appears in the log at once."),
  variable(
    "OMP_NUM_THREADS",
    threads,
    "Threads of torch, NumPy and `nproc`: the vCPUs, shared among the GPUs or among torchrun's processes.",
  ),
  variable("RAYON_NUM_THREADS", threads, "The same for tokenizers."),
  variable(
    "PYTHON_CPU_COUNT",
    ({ resources }) => String(resources.vCpus),
    "`os.cpu_count()` gives the vCPUs, from Python 3.13 on.",
  ),
  variable(
    "UV_BREAK_SYSTEM_PACKAGES",
    "1",
    "`uv pip install --system` also works in images of Debian and Ubuntu.",
  ),
  variable("PIP_BREAK_SYSTEM_PACKAGES", "1", "`pip install` also works in images of Debian and Ubuntu."),
  variable("PIP_ROOT_USER_ACTION", "ignore", "pip does not warn about running as root."),
  variable(
    "TORCH_ELASTIC_SHUTDOWN_TIMEOUT",
    (spec) => String(graceOf(spec)),
    "torchrun gives its processes the task's `grace`.",
  ),
  variable("NCCL_DEBUG", "WARN", "NCCL prints a warning if it finds no network between the workers."),
  variable(
    "NCCL_CUMEM_HOST_ENABLE",
    "0",
    "NCCL shares memory through `/dev/shm`. Its other way needs NUMA calls, which pods refuse.",
  ),
  variable("GRPC_DNS_RESOLVER", "native", "Ray resolves the workers' names by `/etc/hosts`."),
  // The OMPI_ variables are for Open MPI up to version 4, and the PRTE_ variables for version 5 and later.
  variable("OMPI_MCA_plm_rsh_agent", REMOTE_SHELL, "`mpirun` reaches the other workers without ssh."),
  variable("OMPI_MCA_plm_rsh_no_tree_spawn", "1", "The same."),
  variable("OMPI_MCA_orte_default_hostfile", MPI_HOSTS, "`mpirun` starts on all workers."),
  variable("OMPI_ALLOW_RUN_AS_ROOT", "1", "`mpirun` agrees to run as root."),
  variable("OMPI_ALLOW_RUN_AS_ROOT_CONFIRM", "1", "The same."),
  variable("PRTE_MCA_plm_ssh_agent", REMOTE_SHELL, "The same for Open MPI 5."),
  variable("PRTE_MCA_plm_ssh_no_tree_spawn", "1", "The same."),
  variable("PRTE_MCA_prte_default_hostfile", MPI_HOSTS, "The same."),
  variable("PRTE_ALLOW_RUN_AS_ROOT", "1", "The same."),
  variable("PRTE_ALLOW_RUN_AS_ROOT_CONFIRM", "1", "The same."),
];

/** Defaults of a task with `interconnect: rdma`. */
export const rdmaVariables: readonly Variable[] = [
  variable(
    "NCCL_NET",
    "IB",
    "Only with `interconnect: rdma`: NCCL fails if it cannot use the fabric, and does not take TCP.",
  ),
];

/** Returns the ranks of the workers in this attempt. Missing workers are skipped, so torchrun sees a smaller run. */
const crewOf = ({ addresses }: WorkerPlace): readonly number[] =>
  [...addresses.keys()].filter((rank) => addresses[rank] !== "");
/** Returns the active ranks at this worker's provider. NCCL and ordinary training scripts work well only among these. */
const nearOf = (place: WorkerPlace): readonly number[] =>
  crewOf(place).filter((rank) => place.addresses[rank] !== FAR);
const nodes: Variable["value"] = (_, place) => String(crewOf(place).length);
const rankOf: Variable["value"] = (_, place) => String(crewOf(place).indexOf(place.rank));
const master: Variable["value"] = (_, place) => `worker-${crewOf(place)[0]}`;

/** Variables that only Dekuper may set: `RESERVED_ENV`. torchrun reads each `PET_` variable like an option. */
export const ownVariables: readonly Variable[] = [
  variable("NNODES", nodes, "Number of workers."),
  variable("NODE_RANK", rankOf, "Rank of this worker, from 0."),
  variable(
    "NODE_IPS",
    (_, place) =>
      crewOf(place)
        .map((rank) => `worker-${rank}`)
        .join(","),
    "Names of all workers, separated by commas.",
  ),
  variable("MASTER_ADDR", master, "Host where the workers meet."),
  variable("MASTER_PORT", MASTER_PORT, "Port on that host."),
  variable(
    "ATTEMPT",
    (_, { attempt }) => String(attempt),
    "Number of this attempt: 1, then one more after each restart.",
  ),
  variable(
    "PET_NNODES",
    (_, place) => String(nearOf(place).length),
    "`torchrun --nnodes`: the workers at the same provider. So by default, each provider has a process group of its own.",
  ),
  variable(
    "PET_NODE_RANK",
    (_, place) => String(nearOf(place).indexOf(place.rank)),
    "`torchrun --node-rank`",
  ),
  variable(
    "PET_NPROC_PER_NODE",
    ({ resources }) => String(Math.max(1, resources.gpus)),
    "`torchrun --nproc-per-node`: the number of GPUs, or 1.",
  ),
  variable(
    "PET_MASTER_ADDR",
    // Prefer the pod network, which is faster than the route between providers.
    ({ providers }, place) => `worker-${nearOf(place)[0]}${providers === undefined ? "" : ".pod"}`,
    "`torchrun --master-addr`",
  ),
  variable("PET_MASTER_PORT", MASTER_PORT, "`torchrun --master-port`"),
  variable(
    "CHECKPOINT_DIR",
    taskPaths.checkpoint,
    "Folder for checkpoints. The next attempt finds them there.",
  ),
  variable("DEKUPER_INPUT_DIR", taskPaths.input, "The working folder."),
  variable("DEKUPER_OUTPUT_DIR", taskPaths.output, "Folder for results. You get back what is in it."),
  variable(
    "DEKUPER_PROVIDERS",
    ({ providers = 1 }) => String(providers),
    "Number of providers that run the task together.",
  ),
  variable(
    "DEKUPER_PROVIDER",
    (_, { site = 0 }) => String(site),
    "Number of this worker's provider, from 0. Each has the same number of workers, with consecutive ranks.",
  ),
  variable("DEKUPER_TASK_ID", (_, { taskId }) => taskId, "Id of the run on the chain."),
];

/** Returns the variables of a worker's command. The image may add others, and the agent sets `HOME` and `USER` if they are missing. */
export function environmentOf(spec: TaskSpec, place: WorkerPlace): Record<string, string> {
  const valuesOf = (variables: readonly Variable[]) =>
    Object.fromEntries(variables.map(({ name, value }) => [name, value(spec, place)]));
  return {
    ...valuesOf(usualVariables),
    ...valuesOf(spec.resources.interconnect === "rdma" ? rdmaVariables : []),
    ...valuesOf(spec.network === undefined ? [] : proxyVariables),
    ...hubVariables(spec),
    ...spec.env,
    ...valuesOf(ownVariables),
    ...(spec.setup === undefined ? {} : { DEKUPER_SETUP: spec.setup }),
  };
}
