import type { FindingRules } from "./rule.ts";

/** Findings about the files, variables and volumes with which a run starts. */
export const INPUT_FINDINGS = {
  "input-withheld": {
    consequence: "ask",
    about: "task",
    summary:
      "A file that the task seems to need is not uploaded, because it holds a token, git ignores it, or it is another role's.",
  },
  "stale-input": {
    consequence: "ask",
    about: "task",
    summary: "An earlier run has a newer version of one of your files, and only one of the two can be used.",
  },
  "volume-missed": {
    consequence: "ask",
    about: "task",
    summary:
      "A volume would start empty or from an older copy, because its last save has expired or its provider is lost.",
  },
  "volume-changed": {
    consequence: "ask",
    about: "task",
    summary:
      "A repeated sweep would keep trials, although another run has written to their volume since they began.",
  },
  "inherited-files-lost": {
    consequence: "ask",
    about: "task",
    summary:
      "`--after` would lack files of an earlier run, because its provider no longer has them and your copy was changed or removed.",
  },
  "checkpoint-not-inherited": {
    consequence: "ask",
    about: "task",
    summary:
      "The task seems to load an earlier run's model from `CHECKPOINT_DIR`, which `--after` leaves empty.",
  },
  "save-lost": {
    consequence: "ask",
    about: "task",
    summary:
      "`--resume` cannot find what the run had saved, and would start from an older save or from the beginning.",
  },
  "not-restored": {
    consequence: "ask",
    about: "task",
    summary: "A repeat would lack some of the first run's files, versions or saved work.",
  },
  "env-not-set": {
    consequence: "refuse",
    about: "task",
    summary: "A variable would be empty, or a line of an `envFile` sets nothing.",
  },
  "env-not-expanded": {
    consequence: "ask",
    about: "task",
    summary: "A value under `env` contains `$NAME`, which the task would get as it is written.",
  },
  "secrets-not-masked": {
    consequence: "refuse",
    about: "access",
    summary: "The log could show some of the task's secrets.",
  },
  "hub-login-expires": {
    consequence: "ask",
    about: "task",
    summary: "The task needs your Hugging Face login, which expires before its time limit.",
  },
} as const satisfies FindingRules;
