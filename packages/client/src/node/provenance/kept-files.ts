/**
 * Chooses the uploaded files that a run's archive holds. The budget is shared evenly between the entries of each folder, and
 * what a small one leaves goes to the others. So code is kept whole beside a data set of any size, of which nothing is kept.
 */

import type { SourceFile } from "@dekuper/protocol";

export const MAX_KEPT_BYTES = 16 * 2 ** 20;
/** Each file counts at least this much, which also limits their number. */
const MIN_FILE_COST = 2_048;

type Sized = Pick<SourceFile, "path" | "size">;

const costOf = (files: readonly Sized[]): number =>
  files.reduce((sum, { size }) => sum + Math.max(size, MIN_FILE_COST), 0);

/** The files that are `first`, such as uncommitted ones, share half of the budget before all share the rest. */
export function chooseKeptFiles<File extends Sized>(
  files: readonly File[],
  isFirst: (file: File) => boolean,
): Set<File> {
  const first = new Set(share(files.filter(isFirst), MAX_KEPT_BYTES / 2, 0));
  const others = files.filter((file) => !first.has(file));
  return new Set([...first, ...share(others, MAX_KEPT_BYTES - costOf([...first]), 0)]);
}

/** `files` are those below one folder, whose path has `depth` names. */
function share<File extends Sized>(files: readonly File[], budget: number, depth: number): readonly File[] {
  if (costOf(files) <= budget) return files;
  if (files.length === 1 || budget < MIN_FILE_COST) return [];
  const entries = [...Map.groupBy(files, ({ path }) => path.split("/", depth + 1)[depth]).values()]
    .map((below) => ({ below, cost: costOf(below) }))
    .sort((one, other) => one.cost - other.cost);
  let [left, count] = [budget, entries.length];
  return entries.flatMap(({ below, cost }) => {
    const portion = left / count--;
    left -= Math.min(cost, portion);
    return share(below, portion, depth + 1);
  });
}
