/** The judge's rows: each saver meets each fault, under conditions that a seed chooses. */
import { createHash } from "node:crypto";

/** `points` counts the places at which the last worker can pause in a save. */
export const SAVERS = {
  torch: { workers: 1, points: 2 },
  lightning: { workers: 1, points: 6 },
  accelerate: { workers: 1, points: 6 },
  trainer: { workers: 1, points: 9 },
  squad: { workers: 1, points: 7 },
  orbax: { workers: 1, points: 6 },
  deepspeed: { workers: 2, points: 2 },
  megatron: { workers: 2, points: 4 },
  dcp: { workers: 2, points: 2 },
  "dcp-fixed": { workers: 2, points: 2 },
  "dcp-async": { workers: 2, points: 2 },
} as const;
export type Saver = keyof typeof SAVERS;

export const FAULTS = ["stop", "kill", "move", "time-limit", "lost-pod"] as const;
export type Fault = (typeof FAULTS)[number];

export interface Row {
  /** Such as `1/trainer/stop`. It determines all the rest. */
  readonly id: string;
  readonly workers: number;
  /** Where the script saves, as the shell expands it. */
  readonly folder: string;
  /** See saver.sh. */
  readonly env: Readonly<Record<string, string>> & { FAULT: Fault; CADENCE: "often" | "once" };
}

export const rowsOf = (seed: number): Row[] =>
  (Object.keys(SAVERS) as Saver[]).flatMap((saver) => FAULTS.map((fault) => rowOf(seed, saver, fault)));

/** Each condition has its own hash, so that a new one leaves the others of a recorded row as they are. */
export function rowOf(seed: number, saver: Saver, fault: Fault): Row {
  const id = `${seed}/${saver}/${fault}`;
  const number = (condition: string): number =>
    createHash("sha256").update(`${id} ${condition}`).digest().readUInt32BE();
  const pick = <const T>(condition: string, values: readonly T[]): T =>
    values[number(condition) % values.length] as T;
  const word = (condition: string): string => `w${number(condition).toString(36)}`;
  const { workers, points } = SAVERS[saver];
  // Only CHECKPOINT_DIR reaches all workers.
  const root = pick(
    "root",
    workers > 1 ? ["$CHECKPOINT_DIR"] : ["$CHECKPOINT_DIR", "$DEKUPER_OUTPUT_DIR", "."],
  );
  const parent = pick("parent", [".", "out", "sft_lr1e-5_epoch3", "runs/step_500", word("folder")]);
  return {
    id,
    workers,
    folder: `${root}/${parent}`,
    env: {
      KIND: saver,
      FAULT: fault,
      CADENCE: pick("cadence", ["often", "often", "often", "once"]),
      POINT: String(1 + (number("point") % points)),
      STEPS: pick("steps", ["yes", "no"]),
      SIDE: pick("side", ["none", "log", "log", "status", "rows"]),
      SIDE_NAME: pick("side name", ["train.log", "log_rank0.txt", word("side file")]),
      ...pick("names", [{}, { SUFFIX: `.${word("suffix")}`, PREFIX: `${word("prefix")}-` }]),
    },
  };
}
