import { formatBytes, type TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";

/** What a task takes over from the run that its `after` names. The spec's `inherits` has that run's id. */
export interface Inheritance {
  /** The run's name and short id, for messages. */
  readonly label: string;
  /** True until the run has succeeded. Its files are not counted before that. */
  readonly isPending: boolean;
  readonly files: number;
  /** The share of the spec's `inputBytes`. */
  readonly bytes: number;
  /** How many files of each run in the chain were already gone when the user saw the plan. No more may go missing. */
  readonly missing: Readonly<Record<string, number | "all">>;
  /** True if a key that providers get for these files may also decrypt secrets. */
  readonly guardsSecrets: boolean;
}

/** Returns the ids of the runs that a task follows directly: one run, or the members of a group. */
export const inheritedIdsOf = ({ inherits }: Pick<TaskSpec, "inherits">): readonly Hex[] =>
  inherits === undefined ? [] : (inherits.members ?? [inherits.run]);

/** Returns the plan's line about the run that a task follows. */
export function describeInheritance({
  inheritance,
}: {
  readonly inheritance?: Inheritance | undefined;
}): string | undefined {
  if (inheritance === undefined) return undefined;
  const { label, isPending, files, bytes } = inheritance;
  if (isPending) return `${label}; waits unbilled until it has succeeded`;
  if (files === 0) return `${label}, which leaves no files`;
  return `${label}, with ${files} file${files === 1 ? "" : "s"} (${formatBytes(bytes)})`;
}
