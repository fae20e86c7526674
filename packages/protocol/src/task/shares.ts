import { byPath } from "../sealed/path.ts";

/**
 * Assigns each file of a `split` input to one of the workers, and returns their ranks. The result depends only on paths
 * and sizes. Never change it: the providers of one run must agree, whatever their releases.
 */
export function balanceShares<File extends { readonly path: string; readonly size?: number | undefined }>(
  files: readonly File[],
  workers: number,
): Map<File, number> {
  const ranks = new Map<File, number>();
  // Assign the largest files first, each to the worker with the fewest bytes, which is last in the queue. Ties go to the
  // worker that has waited longest.
  const queue = Array.from({ length: workers }, (_, rank) => ({ rank, bytes: 0 })).reverse();
  for (const file of byPath(files).sort((one, other) => (other.size ?? 0) - (one.size ?? 0))) {
    const worker = queue.pop() as (typeof queue)[number];
    ranks.set(file, worker.rank);
    worker.bytes += file.size || 1;
    queue.splice(queue.findLastIndex(({ bytes }) => bytes > worker.bytes) + 1, 0, worker);
  }
  return ranks;
}
