import type { FindingRules } from "./rule.ts";

/** Findings about a task's command, scripts and packages. */
export const SCRIPT_FINDINGS = {
  "sweep-not-read": {
    consequence: "refuse",
    about: "task",
    summary: "Nothing reads a value that the sweep varies, so its trials would be the same.",
  },
  "separate-models": {
    consequence: "refuse",
    about: "task",
    summary: "Nothing joins the workers or providers, so each would train a model of its own.",
  },
  "cpu-only-packages": {
    consequence: "refuse",
    about: "task",
    summary: "The task has GPUs, but its torch or JAX would be installed without CUDA.",
  },
  "idle-gpus": {
    consequence: "ask",
    about: "task",
    summary: "Without a launcher, the command would use only one of its GPUs or workers.",
  },
  "gpu-not-present": {
    consequence: "ask",
    about: "task",
    summary:
      "The task names a GPU that its pod will not have, as `CUDA_VISIBLE_DEVICES=3` does with one GPU.",
  },
  "path-outside": {
    consequence: "ask",
    about: "task",
    summary: "An argument names a path of your machine that is not uploaded.",
  },
  "env-not-passed": {
    consequence: "ask",
    about: "task",
    summary:
      "The code reads a variable that the task does not pass, and that your shell or a Slurm cluster would set. In a list, any variable that nothing sets counts.",
  },
  "setting-ignored": {
    consequence: "ask",
    about: "task",
    summary: "A Slurm, SkyPilot or dstack file would start or end at another time than it says.",
  },
  "region-ignored": {
    consequence: "ask",
    about: "task",
    summary: "A SkyPilot or dstack file names a cloud's region, but the task could run in any region.",
  },
} as const satisfies FindingRules;
