import { open, readdir, realpath, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { basename, delimiter, dirname, join, relative, resolve, sep } from "node:path";
import type { ProjectFiles, ResolvedPath } from "@dekuper/project/files";
import { isWithin } from "@dekuper/protocol/host";
import { dekuperRules, type GitRules } from "../task/inputs/ignore-rules.ts";
import { localFileSystem } from "./inputs/disk.ts";
import { gitRulesOf } from "./inputs/git-rules.ts";
import { readInstalledPackages } from "./installed-packages.ts";
import { indexHostsOf } from "./package-index.ts";

/**
 * Gives `inferTask` read access to the project whose root is `folder`.
 *
 * @example
 * const { file } = await inferTask({ files: projectFiles("."), command: ["train.py"], gpu: "H100" });
 * const run = await dekuper.run("task.yaml", { file });
 */
export function projectFiles(folder: string): ProjectFiles {
  const root = resolve(folder);
  let rules: Promise<GitRules> | undefined;
  const gitRules = (): Promise<GitRules> => (rules ??= gitRulesOf(root, { warn: () => undefined }));
  const files: ProjectFiles = {
    relativePathOf: (path) => {
      const expanded = path
        .replace(/^~(?=$|\/)/, homedir())
        .replace(/\$\{(\w+)\}/g, (all, name) => process.env[name] ?? all);
      return relative(root, resolve(root, expanded)).split(sep).join("/");
    },
    pythonPath: () =>
      (process.env.PYTHONPATH?.split(delimiter) ?? [])
        .filter((entry) => entry !== "" && isWithin(resolve(entry), root))
        .map((entry) => relative(root, resolve(entry)).split(sep).join("/")),
    installedPackages: (options) => readInstalledPackages(files, root, options?.all === true),
    list: (path) => readdir(join(root, path)).catch(() => []),
    indexHosts: () => indexHostsOf(process.env),
    read: (path, maxBytes) => readFirstBytes(join(root, path), maxBytes).catch(() => undefined),
    locate: async (typed, from): Promise<ResolvedPath> => {
      const named = resolve(root, from, typed.replace(/^~(?=$|\/)/, homedir()));
      const facts = await stat(named).catch(() => undefined);
      const isFolder = facts?.isDirectory() === true;
      const exists = isFolder ? (await readdir(named).catch(() => [])).length > 0 : facts?.isFile() === true;
      const names = await relativeSegments(root, named);
      const isIgnored =
        exists && names !== undefined && (await isIgnoredByGit(await gitRules(), root, names, isFolder));
      return { path: names?.join("/"), exists, isIgnored };
    },
  };
  return files;
}

async function readFirstBytes(path: string, maxBytes: number): Promise<Uint8Array | undefined> {
  const facts = await stat(path);
  if (!facts.isFile()) return undefined;
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(Math.min(facts.size, maxBytes)) });
  return buffer.subarray(0, bytesRead);
}

/** Returns a path's segments below `root`, or undefined if it is outside. The shell's `$PWD` may reach `root` via a symlink. */
async function relativeSegments(root: string, path: string): Promise<string[] | undefined> {
  if (isWithin(path, root)) return relative(root, path).split(sep).filter(Boolean);
  if (dirname(path) === path) return undefined;
  const [real, realRoot] = await Promise.all([path, root].map((one) => realpath(one).catch(() => one)));
  return real === realRoot ? [] : (await relativeSegments(root, dirname(path)))?.concat(basename(path));
}

/** True if git ignores a path or one of its folders, and .dekuperignore says nothing about them. */
async function isIgnoredByGit(
  rootRules: GitRules,
  root: string,
  names: readonly string[],
  isFolder: boolean,
): Promise<boolean> {
  let [folder, git, own, isIgnored] = [root, rootRules, dekuperRules(localFileSystem), false];
  for (const [depth, name] of names.entries()) {
    const entry = { name, isFolder: isFolder || depth < names.length - 1 };
    own = await own.enter(folder);
    folder = join(folder, name);
    if (own.ignores(folder, entry.isFolder) !== undefined) return false;
    isIgnored ||= (await git.ignored([entry])).size > 0;
    if (!isIgnored && depth < names.length - 1) git = await git.enter(folder, false);
  }
  return isIgnored;
}
