import { DekuperError } from "@dekuper/protocol";

export interface SweepFlags {
  readonly sweep?: readonly string[] | undefined;
  /** The path of a list of commands. */
  readonly commands?: string | undefined;
  readonly maxParallel?: string | undefined;
  readonly onlyFailed?: boolean | undefined;
  readonly rerun?: boolean | undefined;
}

/** Throws `USAGE` for flags of sweeps and lists that have a wrong value, or do not go together. */
export function checkSweepFlags(flags: SweepFlags, isArray: boolean): void {
  const { sweep, commands, maxParallel, onlyFailed, rerun } = flags;
  if (commands !== undefined && sweep !== undefined)
    throw new DekuperError("USAGE", "--commands and --sweep exclude each other.", {
      hint: "Write a line for each value into the list.",
    });
  if (onlyFailed && rerun) throw new DekuperError("USAGE", "--only-failed and --rerun exclude each other.");
  if (maxParallel !== undefined && !/^[1-9]\d{0,8}$/.test(maxParallel))
    throw new DekuperError(
      "USAGE",
      `--max-parallel: got ${JSON.stringify(maxParallel)}, expected a count above 0.`,
    );
  const flag = onlyFailed ? "--only-failed" : maxParallel && "--max-parallel";
  if (flag && !isArray && (sweep ?? commands) === undefined)
    throw new DekuperError("USAGE", `${flag} goes with --sweep, --commands or a job array.`);
}
