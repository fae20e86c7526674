import { below } from "@dekuper/project/files";
import type { SourceFile, TaskFile } from "@dekuper/protocol";
import { balanceShares } from "@dekuper/protocol";
import type { InputSummary } from "../../model/input-facts.ts";
import { requireFileForEach, splitWorkerCount } from "../sources/shares.ts";
import type { LocalInput } from "./layout.ts";

/**
 * Assigns each file of the `split` inputs to one worker, and returns the ranks keyed by the file's `source`. A file that
 * is also listed as a separate input goes to all workers. The assignment depends only on paths and sizes, so it is the
 * same on every machine.
 */
export function assignFilesToRanks(file: TaskFile, inputs: readonly LocalInput[]): Map<string, number> {
  const ranks = new Map<string, number>();
  for (const [written, group] of Map.groupBy(inputs, ({ split }) => split)) {
    const workers = written === undefined ? 1 : splitWorkerCount(file);
    if (workers === 1) continue;
    const files = new Map(group.flatMap(filesOf).map((one) => [one.source, one]));
    const named = inputs
      .filter(({ split }) => split === undefined)
      .map(filesOf)
      .filter((own) => own.length < files.size && own.every(({ source }) => files.has(source)));
    for (const { source } of named.flat()) files.delete(source);
    requireFileForEach(workers, files.size, written?.from ?? "");
    for (const [{ source }, rank] of balanceShares([...files.values()], workers)) ranks.set(source, rank);
  }
  return ranks;
}

const filesOf = ({ place, entries }: LocalInput) =>
  entries.flatMap((entry) =>
    entry.kind === "file"
      ? { path: below(place, entry.path), source: entry.source, size: entry.file.size }
      : [],
  );

/** Returns the file count and total size of each worker's share of the split inputs, indexed by rank. */
export function sharesOf(files: readonly SourceFile[]): NonNullable<InputSummary["shares"]> {
  const shares: { files: number; bytes: number }[] = [];
  for (const { rank, size } of files) {
    if (rank === undefined) continue;
    shares[rank] ??= { files: 0, bytes: 0 };
    shares[rank].files++;
    shares[rank].bytes += size;
  }
  return Array.from(shares, (share) => share ?? { files: 0, bytes: 0 });
}
