import { existsSync } from "node:fs";
import { readdir, realpath, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { below, parentsOf } from "@dekuper/project/files";
import type { IgnoredFiles } from "../../task/ignored-inputs.ts";
import type { ExcludedEntry, WalkResult } from "../../task/inputs/walk.ts";
import { localFileSystem } from "./disk.ts";

/** Enough to see past a folder's hidden files, such as `.gitkeep`. */
const MAX_PEEKED_ENTRIES = 16;

/**
 * Lists the paths excluded from the upload, as the task would see them. A path that one input excludes and another uploads
 * is not listed. For a partly uploaded folder, the remaining entries are listed.
 */
export async function listExcludedPaths(inputs: readonly WalkResult[]): Promise<string[]> {
  const sent = new Set<string>();
  const holders = new Set<string>();
  for (const { root, entries } of inputs) {
    for (const { kind, source } of entries) if (kind !== "link") sent.add(source);
    if (entries.length === 0) continue;
    for (let path = root; dirname(path) !== path; path = dirname(path)) holders.add(dirname(path));
  }
  const roots = new Set(inputs.filter(({ entries }) => entries.length > 0).map(({ root }) => root));
  const paths = new Set<string>();
  const add = async ({ path, absolute, isLink }: ExcludedEntry): Promise<void> => {
    const real = isLink ? await realpath(absolute).catch(() => absolute) : absolute;
    if (sent.has(absolute) || roots.has(real)) return;
    // A symlink to an ancestor of an input, such as the home folder, is listed as a single entry.
    const isPartly =
      holders.has(real) && (real === absolute || inputs.some(({ own }) => own?.startsWith(`${path}/`)));
    if (!isPartly) return void paths.add(path);
    const entries = await readdir(real, { withFileTypes: true }).catch(() => []);
    for (const entry of entries.sort((one, other) => (one.name < other.name ? -1 : 1)))
      await add({
        path: below(path, entry.name),
        absolute: join(real, entry.name),
        isLink: entry.isSymbolicLink(),
      });
  };
  for (const { leftOut } of inputs) for (const entry of leftOut) await add(entry);
  return [...paths];
}

/** Returns what git's rules exclude from these inputs. */
export function ignoredFilesOf(inputs: readonly WalkResult[]): IgnoredFiles {
  const entries = inputs.flatMap(({ kind, leftOut }) => (kind === "repository" ? [] : leftOut));
  const byPath = new Map(entries.filter(({ isIgnored }) => isIgnored).map((entry) => [entry.path, entry]));
  return {
    paths: [...byPath.keys()],
    async kindAt(path) {
      const top = [...parentsOf(path), path].map((one) => byPath.get(one)).find(Boolean);
      // A virtual environment has a stand-in in the pod.
      if (
        top === undefined ||
        ["pyvenv.cfg", "conda-meta"].some((name) => existsSync(join(top.absolute, name)))
      )
        return undefined;
      const absolute = join(top.absolute, path.slice(top.path.length));
      const facts = await stat(absolute).catch(() => undefined);
      if (!facts?.isDirectory()) return facts && "file";
      const names = await localFileSystem.peek(absolute, MAX_PEEKED_ENTRIES).catch(() => []);
      return names.some(({ name }) => !name.startsWith(".")) ? "folder" : undefined;
    },
  };
}
