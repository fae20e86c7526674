import { DekuperError } from "@dekuper/protocol";

export interface SweepFlags {
  readonly sweep?: readonly string[] | undefined;
  /** The path of a list of commands. */
  readonly commands?: string | undefined;
  readonly maxParallel?: string | undefined;
}

/** Throws `USAGE` for flags of sweeps and lists that have a wrong value, or do not go together. */
export function checkSweepFlags({ sweep, commands, maxParallel }: SweepFlags, isArray: boolean): void {
  if (commands !== undefined && sweep !== undefined)
    throw new DekuperError("USAGE", "--commands and --sweep exclude each other.", {
      hint: "Write a line for each value into the list.",
    });
  if (maxParallel === undefined) return;
  if (!/^[1-9]\d{0,8}$/.test(maxParallel))
    throw new DekuperError(
      "USAGE",
      `--max-parallel: got ${JSON.stringify(maxParallel)}, expected a count above 0.`,
    );
  if (!isArray && (sweep ?? commands) === undefined)
    throw new DekuperError("USAGE", "--max-parallel goes with --sweep, --commands or a job array.");
}
