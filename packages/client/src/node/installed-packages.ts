/** Reads what the user's own Python environment has installed. It runs nothing of the project, not even its `.venv`. */

import { execFile } from "node:child_process";
import { globSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import type { InstalledPackage, ProjectFiles } from "@dekuper/project/files";
import { findPath, modulesIn, normalizePackageName, pathIn } from "@dekuper/project/packages";

const SITE_FOLDERS_SCRIPT =
  "import site; print(site.getusersitepackages(), *site.getsitepackages(), sep='\\n')";
const PYTHON_TIMEOUT_MS = 20_000;

const textOf = (...path: string[]): Promise<string> => readFile(join(...path), "utf8").catch(() => "");

/** Returns the package folders of the active virtual environment, or else of the project's, or else of the Python on the PATH. */
async function siteFoldersOf(root: string, env: NodeJS.ProcessEnv): Promise<string[]> {
  for (const cwd of [env.VIRTUAL_ENV || [], join(root, ".venv")].flat()) {
    const found = globSync("{lib/python*,Lib}/site-packages", { cwd });
    if (found.length > 0) return found.map((folder) => join(cwd, folder));
  }
  const asked = promisify(execFile)("python3", ["-I", "-c", SITE_FOLDERS_SCRIPT], {
    env,
    timeout: PYTHON_TIMEOUT_MS,
  });
  return (await asked.catch(() => ({ stdout: "" }))).stdout.split(/\r?\n/).filter(Boolean);
}

/** Returns the folder or portable wheel from which a package was installed, unless it came from an index. */
async function originOf(entry: string): Promise<string | undefined> {
  if (entry.endsWith(".egg-link")) return resolve(dirname(entry), ...(await textOf(entry)).split(/\r?\n/));
  const record = await textOf(entry, "direct_url.json");
  const url = /"url": *"(file:[^"]*)"/.exec(record)?.[1];
  return url && /"dir_info"|-any\.whl"/.test(record) ? pathIn(url) : undefined;
}

export async function readInstalledPackages(
  files: ProjectFiles,
  root: string,
  all: boolean,
): Promise<InstalledPackage[]> {
  const entries = [];
  for (const folder of await siteFoldersOf(root, process.env))
    for (const entry of await readdir(folder).catch(() => [])) {
      const name = /^(.+?)(-[^-]+\.dist-info|\.egg-link)$/.exec(entry)?.[1];
      if (name === undefined) continue;
      const origin = await originOf(join(folder, entry));
      const path = origin === undefined ? undefined : (await findPath(files, "", origin)).path;
      entries.push({ name: normalizePackageName(name), path, metadata: join(folder, entry) });
    }
  if (!all && entries.every(({ path }) => !path)) return [];
  const packages: InstalledPackage[] = [];
  for (const { name, path, metadata } of entries) {
    const listed =
      (await textOf(metadata, "top_level.txt")).match(/^\w+/gm) ??
      (await textOf(metadata, "RECORD")).match(/^[a-z]\w*(?=\/|\.py,)/gim) ??
      (path === undefined ? [] : await modulesIn(files, path));
    const required = (await textOf(metadata, "METADATA")).match(
      /(?<=^Requires-Dist: )(?!.*\bextra *==)[\w.-]+/gm,
    );
    const scripts = /\[console_scripts\]((?:\r?\n(?!\[).*)*)/.exec(
      await textOf(metadata, "entry_points.txt"),
    )?.[1];
    packages.push({
      name,
      path,
      modules: [...new Set(listed)],
      programs: scripts?.match(/^[\w.-]+/gm) ?? [],
      requires: required?.map(normalizePackageName) ?? [],
    });
  }
  return packages;
}
