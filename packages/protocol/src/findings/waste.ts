import type { FindingRules } from "./rule.ts";

/** What is found only once runs have started: by their provider, or for a sweep by its supervisor. */
export const WASTE_FINDINGS = {
  diverged: {
    consequence: "end",
    about: "task",
    isInPod: true,
    summary:
      "The training loss has stayed NaN or infinite for five minutes, or until the command ended. The run fails, and its last save from before stays.",
  },
  "cannot-finish": {
    consequence: "end",
    about: "task",
    isInPod: true,
    summary:
      "A restarted script began again at its first step, and can no longer finish in its time. It saves and stops.",
  },
  "trains-on-cpu": {
    consequence: "end",
    about: "task",
    isInPod: true,
    summary: "The script has logged training steps for 30 minutes without using a GPU. It saves and stops.",
  },
  "failing-alike": {
    consequence: "end",
    about: "task",
    summary:
      "The first trials of a sweep or a list have all failed with one error, before any step. No more are launched.",
  },
} as const satisfies FindingRules;

type WasteKind = keyof typeof WASTE_FINDINGS;

/** Tells whether the user has allowed a kind of finding for the task with these variables. */
export const isWasteAllowed = (env: Readonly<Record<string, string>>, kind: WasteKind): boolean =>
  env.ALLOWED_FINDINGS?.split(",").includes(kind) ?? false;
