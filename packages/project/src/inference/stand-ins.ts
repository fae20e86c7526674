/**
 * Makes a pod look like the user's machine where a project depends on it: the project's own path, its virtual environments
 * and its entries in PYTHONPATH. No file of the user's is rewritten. Shell lines before the setup create symlinks instead, so
 * this works at providers of every release, and a task does the same work from any clone.
 */

import { type SourceFolder, shellQuote, type TaskFile, type TaskSpec } from "@dekuper/protocol";
import { baseNameOf, folderOf } from "../base/paths.ts";
import {
  INSTALLER_FOLDER,
  installerArgumentsIn,
  withoutInstaller,
  withPrelude,
} from "../command/installer.ts";
import { readShellScripts } from "../command/shell-scripts.ts";
import { commandOf } from "../command/task-command.ts";
import { type EnvironmentUse, findEnvironmentUsage } from "./environments.ts";
import { isWithinFolder, resolveInPod, startFolderOf } from "./named-paths.ts";
import type { SharedLink } from "./shared/lab-folders.ts";
import { POD_PATH } from "./typed-paths.ts";

/** What the user's machine has, and the task depends on. Paths in the project are relative to its root. */
export interface LocalLayout {
  /** The spellings of the project's path that the task contains, and that a pod can have. They begin with `/` or `~/`. */
  readonly projectPaths: readonly string[];
  /** The project's folders in PYTHONPATH. */
  readonly pythonPath: readonly string[];
  /** The project's virtual environments that the code names. */
  readonly environments: readonly string[];
  /** Tells whether a path, as `resolveInPod` writes it, is a virtual environment. */
  readonly isEnvironment: (path: string) => boolean;
}

const MAX_ENVIRONMENTS = 8;
const MAX_PROGRAMS = 32;
const MAX_PATH_LENGTH = 255;

/** Snapshots leave out the symlinks into this folder: see agent/internal/sealed/listing.go. */
const STAND_IN = `${INSTALLER_FOLDER}/stand-in`;
const ACTIVATE_PACKAGES = `[ ! -e ${INSTALLER_FOLDER}/bin/dekuper-activate ] || . ${INSTALLER_FOLDER}/bin/dekuper-activate`;

/** The packages are active already, unless the script has replaced PATH. Not every image has a `python`. */
const ACTIVATE = `${ACTIVATE_PACKAGES}
VIRTUAL_ENV=$(python3 -I -c "import sys; print(sys.prefix)" 2>/dev/null) || VIRTUAL_ENV=${STAND_IN}
export VIRTUAL_ENV PATH="$PATH:${STAND_IN}/fallback"
deactivate() { :; }
`;

/** Every program of a stand-in is a symlink to this script. It looks for the real one late, since setup has yet to install it. */
const PROGRAM = `#!/bin/sh
${ACTIVATE_PACKAGES}
case \${0##*/} in python*) names=python3:python ;; pip | pip3*) names=pip:pip3 ;; *) names=\${0##*/} ;; esac
IFS=:
for name in $names; do for folder in $PATH; do
  if [ -f "$folder/$name" ] && [ -x "$folder/$name" ] && [ ! "$folder/$name" -ef "$0" ]; then exec "$folder/$name" "$@"; fi
done; done
echo "$0: \${0##*/}: command not found" >&2
exit 127
`;

/** Snapshots of every release skip folders called `.venv` or `venv`, and the installer may replace one. */
const LINK_ENVIRONMENT = `link_environment() {
  rmdir "$1" 2>/dev/null
  [ ! -e "$1" ] || return 0
  case $1 in
    */.venv | */venv) mkdir -p "$1" && ln -s ${STAND_IN}/bin ${STAND_IN}/Scripts "$1" ;;
    *) mkdir -p "\${1%/*}/" && ln -s ${STAND_IN} "$1" ;;
  esac
}`;

/**
 * If the pod has a folder of its own at the path, such as its home, the project's entries appear inside. A link inside the
 * working folder would be a loop, in which a recursive search finds every file many times.
 */
const LINK_PROJECT = `link_project() {
  above=\${1%/*}
  until [ -d "$above/" ]; do above=\${above%/*}; done
  case $(cd "$above/" && pwd -P)/ in /input/*) return 1 ;; esac
  [ "$1" -ef "$HOME" ] || rmdir "$1" 2>/dev/null
  if [ -d "$1" ]; then
    for entry in /input/*; do [ -e "$1/\${entry##*/}" ] || ln -s "$entry" "$1" || return; done
  else mkdir -p "\${1%/*}/" && ln -s /input "$1"; fi
}`;

/** The link takes a detour through the stand-ins' folder, so that snapshots leave it out without a warning. */
const LINK_SHARED = `link_shared() {
  mkdir -p "${STAND_IN}/shared" && ln -sfn "$3" "${STAND_IN}/shared/$2" || return
  [ -L "$1" ] || rmdir "$1" 2>/dev/null
  [ -e "$1" ] || { mkdir -p "\${1%/*}/" && ln -sfn "${STAND_IN}/shared/$2" "$1"; }
}`;

const LINK_PROJECT_LINE = /^(?:\[ -n \S+ \] \|\| )?link_project .*$/gm;
const PYTHON_PATH_LINE = /^export PYTHONPATH=(.*) # from the user's shell$/m;

/** Returns the folders that a spec's setup has taken from the user's PYTHONPATH, as shell text. */
export const carriedPythonPathOf = (setup = ""): string | undefined => PYTHON_PATH_LINE.exec(setup)?.[1];

/** Returns the lines of a spec's setup that link the project to shared folders. */
export const sharedLinkLinesOf = (setup = ""): string[] => setup.match(/^link_shared .*$/gm) ?? [];

/**
 * Gives a resumed task the earlier run's project paths, which its settings and saves may hold, although it may come from another
 * clone. It also keeps that run's PYTHONPATH, unless it has one.
 */
export function withEarlierStandIns(
  spec: TaskSpec,
  earlier: Pick<TaskSpec, "setup" | "image"> | undefined,
): TaskSpec {
  const { setup = "" } = spec;
  if (earlier?.setup === undefined || (spec.setup === undefined && earlier.image !== spec.image)) return spec;
  const prelude = earlier.setup.slice(
    0,
    earlier.setup.length - (withoutInstaller(earlier.setup)?.length ?? 0),
  );
  const links = (prelude.match(LINK_PROJECT_LINE) ?? []).filter((line) => !setup.includes(line));
  const hasPythonPath = Object.hasOwn(spec.env, "PYTHONPATH") || carriedPythonPathOf(setup) !== undefined;
  const pythonPath = hasPythonPath ? [] : (PYTHON_PATH_LINE.exec(prelude)?.slice(0, 1) ?? []);
  const lines = [...(links.length > 0 ? [LINK_PROJECT, ...links] : []), ...pythonPath];
  return lines.length === 0 ? spec : { ...spec, setup: withPrelude(lines, setup) };
}

/** A user's own image may have no shell, unless the task needs one anyway. */
export const canHaveStandIns = (file: TaskFile): boolean =>
  file.image === undefined ||
  file.setup !== undefined ||
  /(^|\/)(ba)?sh$/.test(commandOf(file)?.words[0] ?? "");

/** Returns shell code to run before the setup. It never fails. */
export async function planStandIns(from: {
  readonly file: TaskFile;
  readonly env: Readonly<Record<string, string>>;
  readonly inputs: SourceFolder | undefined;
  readonly local: LocalLayout | undefined;
  readonly links?: readonly SharedLink[];
}): Promise<string[]> {
  const { file, inputs, local } = from;
  if (!canHaveStandIns(file)) return [];
  const [command, setup] = [commandOf(file)?.text ?? "", [file.setup ?? []].flat().join("\n")];
  const mounts = Object.values(file.volumes ?? {}).map((mount) => resolveInPod(mount));
  const { projectPaths = [], pythonPath = [] } = local ?? {};
  const scripts = [
    ...(setup.replace(/^(#|(\. )?dekuper-).*/gm, "").trim() ? await readShellScripts(setup, inputs) : []),
    ...(await readShellScripts(command, inputs)),
  ];
  const { uses, creates } = findEnvironmentUsage(scripts, startFolderOf(command), from.env);
  const hasFolder = (folder: string): boolean =>
    folder === "" || inputs?.files.some(({ path }) => path.startsWith(`${folder}/`)) === true;
  // A fresh clone has no environment yet, and the app cannot look for one.
  const looksLikeOne = (folder: string, { program }: EnvironmentUse): boolean =>
    (program === "activate" || (!isOutside(folder) && /env/i.test(baseNameOf(folder)))) &&
    (isOutside(folder) || hasFolder(folderOf(folder)));
  const used = uses.flatMap((use) =>
    use.folders.filter((folder) => local?.isEnvironment(folder) || looksLikeOne(folder, use)),
  );
  const environments = [...new Set([...(local?.environments ?? []), ...used])]
    .filter((folder) => folder.length <= MAX_PATH_LENGTH && !/^~$|^~[^/]|\p{Cc}/u.test(folder))
    .filter((folder) => !POD_PATH.test(folder) && !hasFolder(folder) && !creates(folder))
    .filter((folder) => folder !== installersEnvironmentIn(setup))
    .filter((folder) => !mounts.some((mount) => isWithinFolder(folder, mount)))
    .slice(0, MAX_ENVIRONMENTS);
  const programs = uses.map(({ program }) => program).filter((name) => !/^(activate|[-.])/.test(name));
  return [
    ...projectLines(projectPaths),
    ...sharedLinkLines(from.links ?? []),
    ...environmentLines(environments, programs),
    ...(pythonPath.length > 0
      ? [
          `export PYTHONPATH=${shellQuote(pythonPath.map(inPod).join(":"))}"\${PYTHONPATH:+:$PYTHONPATH}" # from the user's shell`,
        ]
      : []),
  ];
}
const isOutside = (path: string): boolean => /^([/~]|\.\.(\/|$))/.test(path);
const inPod = (path: string): string => (path === "" ? "/input" : `/input/${path}`);

/** With uv or Poetry, the installer fills the project's `.venv` itself. */
function installersEnvironmentIn(setup: string): string | undefined {
  const options = installerArgumentsIn(setup) ?? [];
  const at = options.indexOf(options.includes("--poetry") ? "--project" : "--uv-sync");
  return at < 0 ? undefined : resolveInPod(".venv", options[at + 1]);
}

/**
 * Calls a function with a path. A pod of plain processes shares the user's file system, in which it must create nothing
 * outside its own folders.
 */
function callWith(name: string, path: string, advice: string): string {
  const isInHome = path.startsWith("~/") && !path.includes("..");
  const word = path.startsWith("~/")
    ? `"$HOME"/${shellQuote(path.slice(2))}`
    : shellQuote(path.startsWith("/") ? path : inPod(path));
  const guard = isOutside(path) && !isInHome ? `[ -n "\${DEKUPER_ROOT-}" ] || ` : "";
  const failure = shellQuote(`dekuper: This pod's user cannot create ${path}. ${advice}`);
  return `${guard}${name} ${word} 2>/dev/null || printf '%s\\n' ${failure} >&2`;
}

function projectLines(paths: readonly string[]): string[] {
  const advice = "Name the project's files by relative paths.";
  return paths.length === 0
    ? []
    : [LINK_PROJECT, ...paths.map((path) => callWith("link_project", path, advice))];
}

/** Links to folders come before the paths that lead through them. */
function sharedLinkLines(links: readonly SharedLink[]): string[] {
  const lines = links
    .toSorted((one, other) => one.path.length - other.path.length)
    .map(({ path, target }, at) => `link_shared ${shellQuote(inPod(path))} ${at} ${shellQuote(target)} || :`);
  return lines.length === 0 ? [] : [LINK_SHARED, ...lines];
}

function environmentLines(folders: readonly string[], programs: readonly string[]): string[] {
  if (folders.length === 0) return [];
  const names = [...new Set(["python", "python3", "pip", ...programs])].slice(0, MAX_PROGRAMS);
  return [
    `mkdir -p ${STAND_IN}/bin ${STAND_IN}/fallback`,
    `(cd ${STAND_IN}`,
    `printf %s ${shellQuote(ACTIVATE)} >bin/activate`,
    `printf %s ${shellQuote(PROGRAM)} >program`,
    "chmod +x program; ln -sfn bin Scripts; ln -sf ../program fallback/python",
    `for name in ${names.join(" ")}; do ln -sf ../program "bin/$name"; done)`,
    LINK_ENVIRONMENT,
    ...folders.map((folder) =>
      callWith("link_environment", folder, "The packages are active without that environment."),
    ),
  ];
}
