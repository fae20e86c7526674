/**
 * The syntax of requirements that name a folder or an archive, and where such a path is uploaded. The installer's
 * local_paths.py applies the same rules, and both are tested against requirement-vectors.json.
 */

import { joinPaths, normalizePath } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";

/** The folder under /input that holds the packages from outside the project. */
export const OUTSIDE_FOLDER = ".dekuper-packages";
export const ARCHIVE = /\.(whl|tar\.gz|zip)$/;

const REMOTE_URL = /(?:https?|ssh|git):\/\/|git@|git\+file:/;
const LOCAL_REQUIREMENT =
  /^(-e[\s=]*|--editable[\s=]*)?(?:([\w.-]+)\s*(\[[^\]]*\])?\s*@\s*)?(.+?)(\s*;.*|\s+-(?:-\w|C).*)?$/;
const ABSOLUTE_PATH = /^([/~$]|[a-z]:)/i;

export interface LocalRequirement {
  /** Empty if the line names only a path. */
  readonly name: string;
  readonly path: string;
  /** The extras with their brackets, such as `[train]`. */
  readonly extras: string;
}

const withoutQuotes = (text: string): string => text.replace(/^["']+|["']+$/g, "");

/** Converts a path or a `file:` URL to a path. PDM, uv and Hatch have placeholders for the project's folder. */
export function pathIn(written: string): string {
  const target = withoutQuotes(written).replace(
    /^(file:\/*)?(\$\{(PROJECT_ROOT|PWD)\}|\{root:uri\})/,
    "file:.",
  );
  if (!target.startsWith("file:")) return target;
  return target
    .replace(/^file:(\/\/(localhost)?(\/(?=\$))?)?/, "")
    .replace(/(%[0-9a-f]{2})+/gi, (escaped) => new URLSearchParams(`text=${escaped}`).get("text") ?? escaped);
}

/** Parses a requirement that names a folder or an archive. Returns undefined for any other line. */
export function parseLocalRequirement(line: string): LocalRequirement | undefined {
  const [, editable, name, ofName = "", written] = LOCAL_REQUIREMENT.exec(line) ?? [];
  if (written === undefined || REMOTE_URL.test(line)) return undefined;
  const [, target = "", fragment, extras = ofName] =
    /^(.*?)(?:#(.*?))?(\[[^\]]*\])?$/.exec(withoutQuotes(written)) ?? [];
  const path = pathIn(target);
  const isPath =
    editable || name || path !== target || /^([.~/]|[a-z]:\\|[\w.-]+\/)/i.test(path) || ARCHIVE.test(path);
  const mayBeUrl = path === target && path.includes("${") && !editable && !/^[./]/.test(path);
  if (!isPath || mayBeUrl) return undefined;
  const settings = new URLSearchParams(fragment);
  const below = ARCHIVE.test(path) ? "" : (settings.get("subdirectory") ?? "");
  return { name: name ?? settings.get("egg") ?? "", path: joinPaths(path, below), extras };
}

export const isOutside = (path: string): boolean => /^\.\.(\/|$)/.test(path);

/** Returns where a path of the user's machine is uploaded: `../labkit` climbs one level, so it goes to `.dekuper-packages/1/labkit`. */
export const uploadedPathOf = (path: string): string =>
  path.replace(/^\.\.(\/\.\.)*(?=\/|$)/, (climb) => `${OUTSIDE_FOLDER}/${climb.split("/").length}`);

/** A path that a package file names. */
export interface PathReference {
  /** The path as the installer reads it: relative to the project's root, unless it is absolute. */
  readonly named: string;
  /** Where it is on this machine, relative to the project's root. Undefined if there is nothing to install. */
  readonly path: string | undefined;
}

export interface LocalReference extends PathReference {
  /** The package's normalized name, if it is known. */
  readonly name?: string | undefined;
  readonly extras?: string;
  /** What asks for it, such as `requirements.txt`. */
  readonly file: string;
  /** True if the recipe installs it without further help, or if it is only read. */
  readonly isHandled?: boolean;
}

/** Looks up a path that a package file in `folder` names. */
export async function findPath(files: ProjectFiles, folder: string, written: string): Promise<PathReference> {
  const named = ABSOLUTE_PATH.test(written) ? written : normalizePath(joinPaths(folder, written));
  const path = files.relativePathOf?.(named) ?? named;
  // A home folder may have a pyproject.toml for its tools.
  const isHome = isOutside(path) && path === files.relativePathOf?.("~");
  if (isHome || ABSOLUTE_PATH.test(path)) return { named, path: undefined };
  const names = await files.list(path);
  const exists = names.length > 0 || (await files.read(path, 0)) !== undefined;
  return { named, path: exists && (!isOutside(path) || holdsPackages(path, names)) ? path : undefined };
}

/** A cloned repository may name any path of the user's machine, so nothing but packages and their lists is uploaded from there. */
function holdsPackages(path: string, names: readonly string[]): boolean {
  if (names.length === 0)
    return /\.whl$|-\d[^/]*\.tar\.gz$|(requirement|constraint)[^/]*(\/[^/]+)?\.txt$/.test(path);
  return isPackageFolder(names) || names.every((name) => name === ".DS_Store" || holdsPackages(name, []));
}

export const isPackageFolder = (names: readonly string[]): boolean =>
  names.includes("pyproject.toml") || names.includes("setup.py");
