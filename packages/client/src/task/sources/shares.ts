import type { TaskFile } from "@dekuper/protocol";
import { balanceShares, invalidFieldError } from "@dekuper/protocol";
import { readWorkerSpread } from "../../model/spread.ts";

/** Returns the number of workers among which a task's inputs are split. Throws `TASK_FILE_INVALID` if it may vary. */
export function splitWorkerCount(file: Pick<TaskFile, "workers" | "providers">): number {
  const { workers, minWorkers, providers = 0, minProviders = providers } = readWorkerSpread(file);
  const field = minWorkers !== undefined ? "workers" : minProviders < providers ? "providers" : undefined;
  if (field === undefined) return workers;
  throw invalidFieldError(
    field,
    `${file[field]}`,
    "one number with `split`: nobody would read a missing worker's share",
  );
}

/** Returns the size of the largest share of a remote input, given the sizes of its files. */
export function largestShareOf(from: string, sizes: readonly number[], workers: number): number {
  requireFileForEach(workers, sizes.length, from);
  const shares = Array.from({ length: workers }, () => 0);
  const files = sizes.map((size) => ({ path: "", size }));
  for (const [{ size }, rank] of balanceShares(files, workers)) shares[rank] = (shares[rank] ?? 0) + size;
  return Math.max(...shares);
}

export function requireFileForEach(workers: number, files: number, from: string): void {
  if (files >= workers) return;
  const got = `${files} ${files === 1 ? "file" : "files"} to split in ${from}`;
  throw invalidFieldError("inputs", got, `at least one for each of the ${workers} workers`);
}
