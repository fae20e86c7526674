export { inferSlurmTask } from "../inference/slurm-task.ts";
export { ARRAY_INDEX_VARIABLE, type JobArray, sweepOfArray } from "../slurm/directives.ts";
