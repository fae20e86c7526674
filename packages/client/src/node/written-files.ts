import { lstat } from "node:fs/promises";
import { join } from "node:path";
import { pathProblem } from "@dekuper/protocol";
import { workerFolder } from "../data/layout.ts";
import { METADATA_FOLDER, OUTPUT_PREFIX } from "../data/sink.ts";
import type { WrittenFile } from "../run/host.ts";
import { readState } from "./folder-state.ts";

/** A plan must not wait for longer lists to be parsed. This is about 15,000 files. */
const MAX_STATE_BYTES = 4 * 2 ** 20;

/** Lists the files in a result folder by their paths in the pod. Of a very large result, it looks only for `wanted`. */
export async function listWrittenFiles(folder: string, wanted: readonly string[]): Promise<WrittenFile[]> {
  const { size = 0 } =
    (await lstat(join(folder, METADATA_FOLDER, "state.json")).catch(() => undefined)) ?? {};
  if (size > MAX_STATE_BYTES) return (await Promise.all(wanted.map((path) => probe(folder, path)))).flat();
  const state = await readState(folder).catch(() => undefined); // a damaged folder gives no advice
  return Object.entries(state?.entries ?? {}).flatMap(([whole, entry]) => {
    if (!whole.startsWith(OUTPUT_PREFIX) || entry.kind === "folder") return [];
    const { rank = 0, work, isTwice } = entry.origin ?? {};
    const path = whole.slice(OUTPUT_PREFIX.length + workerFolder(rank).length);
    const mtime = entry.kind === "file" ? entry.mtime : 0;
    return [
      ...(work || isTwice ? [{ path, mtime }] : []),
      ...(work ? [] : [{ path: `/output/${path}`, mtime }]),
    ];
  });
}

async function probe(folder: string, path: string): Promise<WrittenFile[]> {
  const below = path.replace(/^\/output\//, "");
  if (pathProblem(below) !== undefined) return [];
  const facts = await lstat(join(folder, OUTPUT_PREFIX, below)).catch(() => undefined);
  return facts ? [{ path, mtime: Math.floor(facts.mtimeMs) }] : [];
}
