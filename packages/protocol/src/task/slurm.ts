/** The pod's command that runs a batch script: see agent/internal/slurm. */
export const SBATCH_COMMAND = "dekuper-sbatch";

/** Tells whether a command line starts a batch script. Nodes give Slurm's variables only to such a command. */
export const usesSlurm = (command: string): boolean => command.split(/[\s;&|(]/).includes(SBATCH_COMMAND);
