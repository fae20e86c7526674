/** `node main.ts REQUEST` plays histories until one fails, and prints a `Report`. Both are JSON. */

import { injectCheapCryptography, injectModelledAllowances } from "./inject.ts";
import { JOB_FAULTS } from "./jobs/faults.ts";
import { MISSING_GUARDS } from "./managed/missing-guards.ts";
import { MODEL_FAULTS } from "./models/faults.ts";
import { OLD_FAULTS } from "./old-faults.ts";
import { withPatches } from "./patches.ts";
import { SWEEP_FAULTS } from "./sweeps/faults.ts";
import type { Violation } from "./world.ts";

export interface Request {
  readonly first: number;
  readonly last: number;
  /** An old fault or a missing guard to put into the source. */
  readonly fault?: string;
  readonly isManaged?: boolean;
  readonly isSweep?: boolean;
  readonly hasRoles?: boolean;
  readonly sharesMachines?: boolean;
  /** Results and checkpoints go into real folders. */
  readonly hasFolders?: boolean;
  /** Stops before `last` once this seed is played and these goals are reached. */
  readonly enough?: { readonly seed: number; readonly goals: readonly string[] };
}

export interface Report {
  /** The last history that was played. */
  readonly seed: number;
  readonly lines: readonly string[];
  readonly violation?: Violation | undefined;
  /** Of all histories. */
  readonly reached: readonly string[];
}

const {
  first,
  last,
  fault = "",
  isManaged,
  isSweep,
  hasRoles,
  sharesMachines,
  hasFolders,
  enough,
}: Request = JSON.parse(process.argv[2] ?? "");
const { playHistory } = await withPatches(
  [
    OLD_FAULTS[fault] ??
      MISSING_GUARDS[fault] ??
      SWEEP_FAULTS[fault] ??
      JOB_FAULTS[fault] ??
      MODEL_FAULTS[fault] ??
      [],
  ].flat(),
  async () => {
    await injectCheapCryptography(isManaged === true);
    if (isSweep) return import("./sweeps/history.ts");
    if (hasRoles) return import("./roles/history.ts");
    if (sharesMachines) return import("./jobs/history.ts");
    if (hasFolders) return import("./models/history.ts");
    if (!isManaged) return import("./history.ts");
    await injectModelledAllowances();
    return import("./managed/history.ts");
  },
);
if (first !== last) Error.stackTraceLimit = 0; // stacks take time, and a replay has them
const reached = new Set<string>();
for (let seed = first; ; seed++) {
  const { lines, violation, reached: own } = await playHistory(seed);
  for (const one of own) reached.add(one);
  const isEnough = enough && seed >= enough.seed && enough.goals.every((goal) => reached.has(goal));
  if (violation === undefined && seed < last && !isEnough) continue;
  console.log(JSON.stringify({ seed, lines, violation, reached: [...reached] } satisfies Report));
  break;
}
