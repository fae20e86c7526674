import {
  msg,
  onCommandLine,
  type SourceFolder,
  type TaskWarning,
  taskWarning,
  usesSlurm,
} from "@dekuper/protocol";
import { readReferencedScripts } from "./sources.ts";

export const SLURM_EXTENSION = /\.(sbatch|slurm)$/;

/** Points to `--slurm` if a command runs a script for Slurm as an ordinary one. */
export async function slurmHints(command: string, inputs: SourceFolder | undefined): Promise<TaskWarning[]> {
  if (usesSlurm(command)) return [];
  const scripts = await readReferencedScripts(command, inputs);
  const script = scripts.find(
    ({ path, text }) => /^#SBATCH\s/m.test(text) || (!path.endsWith(".py") && /^srun\s/m.test(text)),
  );
  if (script === undefined) return [];
  return [
    taskWarning(
      "slurm-script",
      msg`${script.path} is written for Slurm, but this run ignores #SBATCH and has no srun. To get both, run the script with ${onCommandLine("--slurm", "the dekuper command")}.`,
    ),
  ];
}
