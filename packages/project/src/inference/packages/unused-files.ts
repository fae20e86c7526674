import type { SourceFile, SourceFolder } from "@dekuper/protocol";
import { decodeText } from "@dekuper/protocol";
import { folderAndAncestors, folderOf, joinPaths } from "../../base/paths.ts";
import { isShellSource } from "../../command/script-search.ts";
import { readReferencedScripts } from "../../command/sources.ts";
import { isSetupScript } from "./declaration.ts";
import { isRequirementsFile } from "./requirement-files.ts";
import { resolveInProject } from "./text.ts";

const PACKAGE_FILE_NAME =
  /(^|\/)(pyproject\.toml|setup\.(py|cfg)|(uv|poetry|pdm|pixi|Pipfile)\.lock|Pipfile|pixi\.toml|(environment|conda)([-_.][^/]*)?\.ya?ml)$/;
/** Reading this much is enough to identify a file and find the files it refers to. */
const SEARCHED_BYTES = 256 * 1024;

/** Returns true if a file's name shows that it lists packages to install. */
export const isPackageFile = (path: string): boolean =>
  PACKAGE_FILE_NAME.test(path) || isRequirementsFile(path);

const PROJECT_METADATA_FILES = ["pyproject.toml", "setup.py", "setup.cfg"];
/** Commands that read package files implicitly, each with the files it reads. */
const IMPLICIT_FILE_READERS: readonly (readonly [RegExp, readonly string[]])[] = [
  [/\buv (sync|export)\b| --uv-sync /, ["uv.lock", ...PROJECT_METADATA_FILES]],
  [/\bpoetry (install|sync|export)\b| --poetry /, ["poetry.lock", ...PROJECT_METADATA_FILES]],
  [/\bpdm (install|sync)\b/, ["pdm.lock", ...PROJECT_METADATA_FILES]],
  [/\bpixi (install|run)\b/, ["pixi.toml", "pixi.lock", ...PROJECT_METADATA_FILES]],
  [/\bpipenv (install|sync)\b/, ["Pipfile", "Pipfile.lock"]],
  [/\b(conda|mamba) env (create|update)\b(?!.*\s(-f|--file))/, ["environment.yml"]],
  [
    /\binstall\b.*\s(-e|--editable|--project|--local|["']?(\.|\/input|\/workspace)\/?(["'[\s]|$))|^-e |- -e |setup\.py (install|develop)|poetry\.core/m,
    PROJECT_METADATA_FILES,
  ],
];

/**
 * Returns the uploaded package files that a task's shell code never uses. It only considers the root folder and the
 * folders leading to paths that the code mentions, because the examples and docs of a large repository have their own
 * package files.
 */
export async function unusedPackageFilesOf(
  script: string,
  inputs: SourceFolder | undefined,
): Promise<string[]> {
  const candidates = (inputs?.files ?? []).filter(({ path }) => isPackageFile(path));
  if (candidates.length === 0) return [];
  const shell = (await readReferencedScripts(script, inputs)).filter(isShellSource);
  const text = withoutComments([script, ...shell.map((one) => one.text)].join("\n"));
  const starts = ["", ...[...text.matchAll(/\bcd\s+(\S+)/g)].flatMap(([, word = ""]) => pathsIn(word, [""]))];
  const named = new Set(pathsIn(text, starts));
  const near = new Set(["", ...[...named].flatMap(folderAndAncestors)]);
  const used = new Set([...named, ...filesReadImplicitly(text, [...near])]);
  // Without this variable, `uv run` installs the project first.
  if (/\buv run\b/.test(text) && !/UV_NO_SYNC| --for-run\b/.test(text))
    for (const path of filesReadImplicitly("uv sync", [...near])) used.add(path);
  const byPath = new Map(candidates.map((file) => [file.path, file]));
  for (const path of used) {
    const file = byPath.get(path);
    if (file === undefined || path.endsWith(".lock")) continue;
    const own = withoutComments(await readFileHead(file));
    for (const other of [
      ...pathsIn(own, [folderOf(path)]),
      ...filesReadImplicitly(own, [folderOf(path), ...starts]),
    ])
      used.add(other);
  }
  const unused = [];
  for (const file of candidates) {
    const folder = folderOf(file.path).replace(/(^|\/)requirements$/, "");
    if (near.has(folder) && !used.has(file.path) && listsPackages(file.path, await readFileHead(file)))
      unused.push(file.path);
  }
  return unused.sort();
}

const withoutComments = (text: string): string => text.replace(/(^|\s)#.*/g, "$1");

const readFileHead = async (file: SourceFile): Promise<string> =>
  decodeText(await file.read(0, Math.min(file.size, SEARCHED_BYTES)));

/** Treats every word in a text as a path, and resolves it against each of the folders. */
function pathsIn(text: string, folders: readonly string[]): string[] {
  const words = new Set(text.match(/[^\s"'`=,;:()[\]<>|&]+/g));
  return [...words].flatMap((word) => {
    const path = word.replace(/^-[rc](?=.)|^(\/input|\/workspace|\$[^/]*)\//, "");
    return folders.flatMap((folder) => resolveInProject(folder, path) ?? []);
  });
}

const filesReadImplicitly = (text: string, folders: readonly string[]): string[] =>
  IMPLICIT_FILE_READERS.flatMap(([sign, names]) => (sign.test(text) ? names : [])).flatMap((name) =>
    folders.map((folder) => joinPaths(folder, name)),
  );

/** Returns false for a file that is empty or only configures tools. */
function listsPackages(path: string, text: string): boolean {
  if (path.endsWith("pyproject.toml")) return /^\s*\[(project|tool\.poetry)[\].]/m.test(text);
  if (path.endsWith("setup.cfg")) return /^install_requires/m.test(text);
  if (path.endsWith("setup.py")) return isSetupScript(text);
  if (/\.ya?ml$/.test(path)) return /^dependencies:/m.test(text);
  return withoutComments(text).trim() !== "";
}
