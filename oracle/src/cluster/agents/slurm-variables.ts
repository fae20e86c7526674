import { type TaskSpec, usesSlurm } from "@dekuper/protocol";

/** Returns what the agent's `dekuper-sbatch` cannot find out in the pod. It derives Slurm's other variables itself. */
export function slurmVariables({ command, salt, resources, shareBytes }: TaskSpec): Record<string, string> {
  if (!usesSlurm(command.join(" "))) return {};
  return {
    // Scripts name their folders after the job. The salt survives a move and a resume, as a job's id survives a requeue.
    SLURM_JOB_ID: String(10_000_000 + Number(salt.slice(0, 8))),
    SLURM_CPUS_ON_NODE: String(resources.vCpus),
    SLURM_MEM_PER_NODE: String(resources.memoryMiB),
    ...(resources.gpus > 0 && { SLURM_GPUS_ON_NODE: String(resources.gpus) }),
    // srun must not copy the first worker's share of split inputs to the others.
    ...(shareBytes !== undefined && { DEKUPER_SLURM_COPY_GIB: "0" }),
  };
}
