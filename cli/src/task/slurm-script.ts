/** Decides whether a command line runs a Slurm batch script, and turns the script's job array into a sweep. */

import { SLURM_EXTENSION } from "@dekuper/project/command";
import { ARRAY_INDEX_VARIABLE, type JobArray, sweepOfArray } from "@dekuper/project/slurm";
import type { TaskWarning } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { ResumeFlags } from "./resume-flag.ts";
import { checkSweepFlags, type SweepFlags } from "./sweep-flags.ts";
import type { TaskFlags } from "./task-flags.ts";

/** Returns the batch script with its arguments, or undefined if Slurm is not asked for. */
export function slurmCommandOf(words: readonly string[], hasFlag = false): readonly string[] | undefined {
  if (!hasFlag)
    return SLURM_EXTENSION.test(words[0] ?? "") && !STARTS_SCRIPT.test(words[0] ?? "") ? words : undefined;
  const command = words.slice(STARTS_SCRIPT.test(words[0] ?? "") ? 1 : 0);
  if (!/^$|^-|\.(ya?ml|json|ipynb)$/i.test(command[0] ?? "")) return command;
  throw new DekuperError("USAGE", "--slurm needs a batch script, followed by its arguments.", {
    hint: "For example: dekuper run job.sh --slurm --gpu 2 -- --lr 0.1",
  });
}

const STARTS_SCRIPT = /^(\S*\/)?((ba|z)?sh|sbatch|python3?)( |$)/;

/** Adds `--slurm` to a suggested command if it starts a shell script that turned out to be written for Slurm. */
export function withSlurmFlag(
  line: string,
  words: readonly string[],
  warnings: readonly TaskWarning[] = [],
): string {
  const script = words[STARTS_SCRIPT.test(words[0] ?? "") ? 1 : 0] ?? "";
  const isMeant =
    /^\S+\.(sh|sbatch|slurm)$/.test(script) && warnings.some(({ kind }) => kind === "slurm-script");
  return isMeant ? line.replace(/^dekuper run/, "$& --slurm") : line;
}

interface ArrayFlags extends TaskFlags, ResumeFlags, SweepFlags {
  readonly save?: string | undefined;
  /** Set by Python's `run`, which cannot return several runs. */
  readonly isSingleRun?: boolean | undefined;
}

/** Returns the `--sweep` flags, with the array's indexes unless `--sweep` or `--env` chooses them. A list has none, and a single run gets undefined. */
export function sweepWithArray(
  array: JobArray | undefined,
  flags: ArrayFlags,
): readonly string[] | undefined {
  const { sweep = [], env = [] } = flags;
  checkSweepFlags(flags, array !== undefined);
  if (flags.commands !== undefined) return [];
  if (array === undefined || [...sweep, ...env].some((flag) => flag.split("=")[0] === ARRAY_INDEX_VARIABLE))
    return flags.sweep;
  if (flags.isSingleRun)
    throw new DekuperError("USAGE", "The script has #SBATCH --array, so it starts several runs.", {
      hint: "Submit it with dekuper.sweep(script, {}).",
    });
  const single = (["earlier", "previous", "keep", "save"] as const).find((name) => flags[name]);
  if (single === undefined) return [sweepOfArray(array), ...sweep];
  throw new DekuperError("USAGE", `--${single} goes with a single run, but the script has #SBATCH --array.`, {
    hint: `Choose one of its jobs with --env ${ARRAY_INDEX_VARIABLE}=${array.indexes[0]}.`,
  });
}
