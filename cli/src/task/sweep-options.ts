/** The options of sweeps and lists. */
import { REPEATABLE_OPTION } from "../context/handler.ts";

export const sweepOptions = [
  "Sweeps:",
  [
    "--sweep <name=values>",
    "run once for each value: lr=1e-3,1e-4 or fold=1..5 sets a variable, optimizer.lr=... an argument",
    REPEATABLE_OPTION,
  ],
  ["--max-parallel <count>", "run at most this many trials or jobs at once"],
  [
    "--metric <name>",
    "metric that ranks the trials, such as val_acc; add :max or :min, and :best or :last, to say how",
  ],
  ["--only-failed", "after a fix, keep the trials that have succeeded, and run only the others"],
  ["--rerun", "run the trials that have succeeded again, instead of keeping them"],
] as const;

export const commandsOption = [
  "--commands <file>",
  "run each line of this file as a job of its own; - reads standard input",
] as const;
