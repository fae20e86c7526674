/**
 * Finds the packages that a project takes from folders of the user's machine: by a path in a package file, by `--with`, or
 * because the user has installed them from there. Each is uploaded and installed from that copy, or else named in a warning.
 * None is looked up on an index, where its name may belong to a stranger.
 */

import { msg, onCommandLine, type TaskWarning, taskWarning } from "@dekuper/protocol";
import { baseNameOf, folderAndAncestors, folderOf, joinPaths } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";
import type { PackageUrl } from "./addresses.ts";
import { type PythonProject, readPythonProject } from "./declaration.ts";
import {
  ARCHIVE,
  findPath,
  isOutside,
  isPackageFolder,
  type LocalReference,
  parseLocalRequirement,
  uploadedPathOf,
} from "./local-paths.ts";
import { type InstallRecipe, optionFor } from "./recipe.ts";
import type { PackageUsage } from "./requests.ts";
import { parseToml, scanText, stringsOf, tableOf, tablesOf, valueAt } from "./text.ts";
import { normalizePackageName, requirementsIn } from "./versions.ts";

interface LocalPackages {
  readonly options: readonly string[];
  /** What must be uploaded, relative to the project's root. */
  readonly paths: readonly string[];
  readonly names: readonly string[];
  /** The modules that these packages provide. */
  readonly modules: readonly string[];
  readonly addresses: readonly PackageUrl[];
  readonly warnings: readonly TaskWarning[];
}

/** The pod has its own build of these, whatever the user has installed. */
const PROVIDED_BY_POD = /^(dekuper|torch(vision|audio)?|triton|numpy)$/;

/** Returns the top-level modules of a package's source folder. */
export async function modulesIn(files: ProjectFiles, folder: string): Promise<string[]> {
  const modules: string[] = [];
  for (const base of [folder, joinPaths(folder, "src")])
    for (const name of await files.list(base))
      if (name.endsWith(".py") || (await files.read(joinPaths(base, name, "__init__.py"), 0)))
        modules.push(name.replace(/\.py$/, ""));
  return modules.filter((name) => !/^(setup|tests?|conftest)$/.test(name));
}

/** Reads the name of a package from its archive's name or its metadata. Undefined if only a build can tell it. */
export async function packageNameAt(files: ProjectFiles, path: string): Promise<string | undefined> {
  if (ARCHIVE.test(path)) return normalizePackageName(baseNameOf(path).replace(/-\d.*|\.tar\.gz|\.zip/, ""));
  const [toml = "", config = "", script = ""] = await Promise.all(
    ["pyproject.toml", "setup.cfg", "setup.py"].map((name) => scanText(files, joinPaths(path, name))),
  );
  const name =
    ["project.name", "tool.poetry.name"].flatMap((key) => stringsOf(valueAt(parseToml(toml), key)))[0] ??
    /^name *= *([\w.-]+)/m.exec(config)?.[1] ??
    /\bsetup\s*\([^(]*?\bname\s*=\s*["']([\w.-]+)/.exec(script)?.[1];
  return name && normalizePackageName(name);
}

/** Returns the paths from which a pyproject.toml takes packages, in the notations of uv, Poetry and pip. */
async function pathSourcesOf(
  files: ProjectFiles,
  { folder, pyproject }: PythonProject,
): Promise<LocalReference[]> {
  const file = joinPaths(folder, "pyproject.toml");
  const groups = Object.values(tableOf(valueAt(pyproject, "tool.poetry.group")));
  const tables = [
    ...["uv.sources", "poetry.dependencies", "poetry.dev-dependencies"].map((key) =>
      valueAt(pyproject.tool, key),
    ),
    ...groups.map((group) => valueAt(group, "dependencies")),
  ];
  const lines = [
    valueAt(pyproject, "project.dependencies"),
    ...Object.values(tableOf(valueAt(pyproject, "project.optional-dependencies"))),
  ].flatMap(stringsOf);
  const sources = [
    ...tables.flatMap((table) =>
      Object.entries(tableOf(table)).flatMap(([name, source]) =>
        tablesOf(source).flatMap(({ path }) => stringsOf(path).map((path) => ({ name, path }))),
      ),
    ),
    ...lines.flatMap((line) => parseLocalRequirement(line) ?? []),
  ];
  const found: LocalReference[] = [];
  for (const { name, path } of sources)
    found.push({ name: normalizePackageName(name), file, ...(await findPath(files, folder, path)) });
  for (const path of await workspaceMembersAround(files, folder))
    found.push({ name: await packageNameAt(files, path), file, named: path, path });
  return found;
}

async function workspaceMembersAround(files: ProjectFiles, folder: string): Promise<string[]> {
  const members: string[] = [];
  for (const root of folderAndAncestors(folder)) {
    const pyproject = parseToml((await scanText(files, joinPaths(root, "pyproject.toml"))) ?? "");
    for (const pattern of stringsOf(valueAt(pyproject, "tool.uv.workspace.members"))) {
      const parent = folderOf(joinPaths(root, pattern));
      const names = pattern.includes("*") ? await files.list(parent) : [baseNameOf(pattern)];
      for (const name of names) members.push(...stringsOf((await findPath(files, parent, name)).path));
    }
  }
  return members;
}

/**
 * Plans the upload and installation of a recipe's local packages, and of those that they depend on.
 * @param added the values of `--with`, which win over the project's files. Their paths are relative to the root.
 * @param ownModules the names of the project's modules, which hide installed ones
 */
export async function planLocalPackages(
  usage: PackageUsage,
  recipe: InstallRecipe,
  added: readonly string[],
  ownModules: ReadonlySet<string>,
): Promise<LocalPackages> {
  const { files } = usage;
  const { project, isSynced = false } = recipe;
  const published = added.filter((line) => !parseLocalRequirement(line));
  const namesIn = (lines: readonly string[]) =>
    lines.flatMap((line) => requirementsIn(line, "")).map(({ name }) => name);
  const pinned = new Set(namesIn(published.filter((line) => /[<>=@]/.test(line))));
  const installed = (recipe.isIsolated ? [] : await files.installedPackages?.()) ?? [];
  const ownName = project && (await packageNameAt(files, project.folder));
  const found: LocalReference[] = [];
  const addresses: PackageUrl[] = [];
  const required = new Set(
    [...recipe.requirements, ...(project?.requirements ?? [])].map(({ name }) => name),
  );
  for (const name of namesIn(published)) required.add(name);

  const addSourcesOf = async (one: PythonProject, isHandled: boolean): Promise<void> => {
    // Without a lock file, uv reads even the sources that it does not install.
    const readsAll = isHandled && one === project && !recipe.isLocked;
    for (const source of await pathSourcesOf(files, one))
      if (required.has(source.name ?? "") || readsAll) await add({ ...source, isHandled });
  };
  const add = async (reference: LocalReference): Promise<void> => {
    const { path, named, isHandled = false } = reference;
    if (found.some((one) => one.named === named) || (path === project?.folder && path === named)) return;
    const name = reference.name || (path === undefined ? undefined : await packageNameAt(files, path));
    if (name !== undefined && pinned.has(name) && !(isSynced && isHandled)) return;
    const isSame = (one: LocalReference): boolean =>
      name === undefined
        ? path === undefined && baseNameOf(one.named) === baseNameOf(named)
        : one.name === name;
    const earlier = found.find((one) => one.path !== undefined && isSame(one) && !ARCHIVE.test(path ?? ""));
    found.push({ ...reference, name, ...(earlier && { path: earlier.path, isHandled: true }) });
    const own =
      path === undefined || earlier ? undefined : await readPythonProject({ ...usage, extras: [] }, path, []);
    if (own === undefined) return;
    addresses.push(...own.addresses);
    for (const one of own.requirements) required.add(one.name);
    await addSourcesOf(own, isSynced && isHandled);
  };

  for (const { path, extras } of added.flatMap((line) => parseLocalRequirement(line) ?? []))
    await add({ ...(await findPath(files, "", path)), extras, file: "--with" });
  for (const reference of recipe.references ?? []) await add(reference);
  if (project) await addSourcesOf(project, isSynced);

  for (const { name, modules, programs } of installed)
    if (
      modules.some((one) => usage.mayImport(one) && !ownModules.has(one)) ||
      programs.some((one) => usage.callsOf(one).length > 0)
    )
      required.add(name);
  for (const name of required) {
    const one = installed.find((each) => each.name === name);
    const isLocked = isSynced && recipe.requirements.some((each) => each.name === name);
    if (one === undefined || isLocked || name === ownName || PROVIDED_BY_POD.test(name)) continue;
    for (const other of one.requires) required.add(other);
    if (one.path === undefined || found.some((each) => each.name === name && each.path !== undefined))
      continue;
    // A package file may name the same package by the path that it has on another machine.
    for (const [at, each] of found.entries())
      if (each.name === name) found[at] = { ...each, path: one.path, isHandled: true };
    await add({ name, named: one.path, path: one.path, file: "Your Python environment" });
  }

  const present = found.flatMap(({ path, ...one }) => (path === undefined ? [] : { ...one, path }));
  const missing = found.filter(
    ({ path, name = "" }) => path === undefined && !namesIn(published).includes(name),
  );
  const folders = [];
  for (const { path } of present)
    if (isPackageFolder(await files.list(path)) || (isSynced && ARCHIVE.test(path))) folders.push(path);
  const sources = present.filter(({ isHandled }) => !isHandled);
  const placeOf = (path: string): string => uploadedPathOf(path) || ".";
  return {
    options: [
      ...optionFor(
        "--local",
        folders
          .filter((path) => !sources.some((one) => one.path === path) && path !== project?.folder)
          .map(placeOf),
      ),
      ...optionFor(
        "--source",
        sources.map(({ name = "", extras = "", path }) => `${name}${extras}=${placeOf(path)}`),
      ),
      ...optionFor(
        "--moved",
        present.flatMap(({ named, path }) => (named === path ? [] : `${named}=${placeOf(path)}`)),
      ),
      ...optionFor(
        "--skip",
        missing.flatMap(({ name, isHandled }) => (name && (isSynced || !isHandled) ? name : [])),
      ),
    ],
    paths: present.map(({ path }) => path),
    names: sources.map(({ name, path }) => name ?? path),
    modules: (await Promise.all(folders.map((path) => modulesIn(files, path)))).flat(),
    addresses,
    warnings: [
      ...present
        .filter(({ path }, at) => isOutside(path) && present.findIndex((one) => one.path === path) === at)
        .filter(({ file }) => file !== "--with")
        .map(({ file, name, path }) => ({
          kind: "project-note",
          message: `${file} takes ${name ?? "packages"} from ${path}, so that is uploaded too.`,
        })),
      ...missing.map(({ file, name, named }) =>
        taskWarning(
          "packages",
          msg`${name ? `${name} at ${named}` : named} will not be installed: ${file} names it, but no package was found there.${onCommandLine(" Give its folder with `--with PATH`.")}`,
        ),
      ),
    ],
  };
}
