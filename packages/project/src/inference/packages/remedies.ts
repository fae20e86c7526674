/**
 * Finds the flag that gives a failed run the module, program or library that it lacked. It names a package only if the project, the
 * user's environment, a library's own error or our list does, because a package with a module's name may be a stranger's.
 */

import { folderAndAncestors, joinPaths, relativePathFrom } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";
import { readPythonProject } from "./declaration.ts";
import { isStdlibModule, isWellKnownPackage, packageProviding } from "./import-names.ts";
import { modulesIn, packageNameAt } from "./local-packages.ts";
import { isPackageFolder } from "./local-paths.ts";
import { extrasOf } from "./requested-packages.ts";
import { detectPackageUsage } from "./requests.ts";
import { parseToml, scanText, stringsOf, tableOf, tablesOf, valueAt } from "./text.ts";
import { normalizePackageName } from "./versions.ts";

export interface PackageRemedy {
  readonly flag: "with" | "extra" | "apt";
  readonly value: string;
}

interface RemedyProject {
  readonly files: ProjectFiles;
  /** The user's working folder, relative to the root. A path in a remedy is relative to it. */
  readonly folder?: string | undefined;
}

/** The search for a local package looks into at most this many entries of a folder. */
const MAX_NEIGHBOURS = 200;
const LOCK_FILES = ["uv.lock", "poetry.lock"];
const LACKS_COMPILER =
  /InvalidCxxCompiler|No working C\+\+ compiler|Failed to find C compiler|Python\.h: No such|command '[\w/-]*(gcc|g\+\+|cc|c\+\+)' failed: No such|No such file or directory: '[\w-]*(gcc|g\+\+|c\+\+)'/;

const MISSING_LIBRARY = /(?<![\w/.-])((lib[\w.+-]+?\.so)(?:\.\w+)*): cannot open shared object/;
/** Packages that load a library through ctypes, such as pyglet, PyOpenGL and soundfile, report it by its short name. */
const MISSING_SHORT_NAME =
  /\b(?:[Ll]ibrary "([\w+-]+)" not found|Unable to (?:load|find) ([\w+-]+) (?:shared )?library|\w*Error: ([\w+-]+) library not found|no library called "(?:lib)?([\w+]+)|have (OpenGL) install)/;
/** These come with the driver, torch or Python, or need a service or rights that a pod lacks. */
const NOT_FROM_APT =
  /^lib(cu(?!rl|ps\.)|nv|nccl|npp|torch|c10|python)|^(nv|python|pip[\d.]*$)|^(conda|docker|sudo|systemctl|srun|sbatch|scontrol)$/;

/** Common programs and libraries, whose packages have the same names in Debian and Ubuntu. The pod looks up all others. */
const SYSTEM_PACKAGES: ReadonlyMap<string, string> = new Map([
  ...`bc bzip2 cmake curl espeak-ng ffmpeg file gawk gfortran git git-lfs jq make numactl parallel patch pigz pkg-config rsync sox
swig time tmux tree unzip wget zip zstd`
    .split(/\s/)
    .map((name) => [name, name] as const),
  ...["cc", "c++", "gcc", "g++"].map((name) => [name, "g++"] as const),
  ...["free", "pgrep", "ps"].map((name) => [name, "procps"] as const),
  ...Object.entries({
    dot: "graphviz",
    ffprobe: "ffmpeg",
    java: "default-jre-headless",
    ninja: "ninja-build",
    "xvfb-run": "xvfb,xauth",
    xz: "xz-utils",
    "libEGL.so": "libegl1",
    "libGL.so": "libgl1",
    "libGLU.so": "libglu1-mesa",
    "libOpenGL.so": "libgl1,libglu1-mesa",
    "libOSMesa.so": "libosmesa6",
    "libSM.so": "libsm6",
    "libXext.so": "libxext6",
    "libXrender.so": "libxrender1",
    "libgomp.so": "libgomp1",
    "libsndfile.so": "libsndfile1",
  }),
]);

const remedy = (flag: PackageRemedy["flag"], value: string | undefined): PackageRemedy | undefined =>
  value === undefined ? undefined : { flag, value };

/** `error` is the end of a log, for failures that are no plain missing module or program. */
export async function findPackageRemedy(
  lack:
    | { readonly module: string }
    | { readonly program: string; readonly isInstalledHere?: boolean }
    | { readonly error: string },
  project?: RemedyProject,
): Promise<PackageRemedy | undefined> {
  if ("error" in lack) return remedyForError(lack.error, project);
  const installed = (await project?.files.installedPackages?.({ all: true })) ?? [];
  if ("program" in lack) {
    const { program } = lack;
    const owner = installed.find(({ programs }) => programs.includes(program));
    const name =
      owner?.name ?? packageProviding(program) ?? (isWellKnownPackage(program) ? program : undefined);
    return (
      pathRemedy(owner?.path, project) ??
      remedy("apt", SYSTEM_PACKAGES.get(program)) ??
      (await extraWith([name ?? program], project)) ??
      remedy("with", name) ??
      // A program that the user's own system lacks too is more likely a typo.
      remedy("apt", lack.isInstalledHere && !NOT_FROM_APT.test(program) ? `bin/${program}` : undefined)
    );
  }
  const [module = ""] = lack.module.split(".");
  if (!/^\w+$/.test(module) || isStdlibModule(module)) return undefined;
  // Several packages share a namespace such as `google`, so it identifies none of them.
  const [first, second] = installed.filter(({ modules }) => modules.includes(module));
  const owner = second === undefined ? first : undefined;
  const known = packageProviding(module) ?? owner?.name;
  return (
    pathRemedy(owner?.path, project) ??
    (await extraWith([module, ...(known ? [known] : [])], project)) ??
    remedy("with", known) ??
    pathRemedy(project && (await nearbyPackageWith(module, project.files)), project) ??
    remedy("with", project && (await lockedPackageNamed(module, project)))
  );
}

async function remedyForError(error: string, project?: RemedyProject): Promise<PackageRemedy | undefined> {
  if (LACKS_COMPILER.test(error)) return remedy("apt", "g++");
  const short = MISSING_SHORT_NAME.exec(error)?.slice(1).find(Boolean);
  const [, library = short && `lib${short}.so`, unversioned = library] = MISSING_LIBRARY.exec(error) ?? [];
  if (library !== undefined && !NOT_FROM_APT.test(library))
    return remedy("apt", SYSTEM_PACKAGES.get(unversioned ?? "") ?? library);
  const message = error
    .split(/\b(?:ImportError|ModuleNotFoundError|\w*NotInstalled\w*):/)
    .slice(1)
    .at(-1);
  if (message === undefined || message.includes("cannot import name")) return undefined;
  const advised =
    /\bpip3? install (?:-U |--upgrade )?["']?(\w(?:[\w.-]*\w)?(?:\[[\w,-]+\])?(?:[>=]=[\d.]*\d)?)(?![\w+:-])/.exec(
      message,
    )?.[1] ?? /Missing optional dependency '(\w[\w-]*)'/.exec(message)?.[1];
  const [, name, extra] = /^([\w.-]+)(?:\[(.*)\])?/.exec(advised ?? "") ?? [];
  if (name && project && normalizePackageName(name) === (await packageNameAt(project.files, "")))
    return remedy("extra", extra);
  const words = name
    ? [name]
    : (message
        .trim()
        .split("\n")[0]
        ?.match(/\w[\w-]*/g) ?? []);
  return (extra ? undefined : await extraWith(words, project)) ?? remedy("with", advised);
}

function pathRemedy(path: string | undefined, project: RemedyProject | undefined): PackageRemedy | undefined {
  if (path === undefined) return undefined;
  return remedy("with", relativePathFrom(project?.folder ?? "", path).replace(/^(?!\.\.?(\/|$))/, "./"));
}

/** Returns the smallest extra of the project that has one of these packages. */
async function extraWith(
  names: readonly string[],
  from: RemedyProject | undefined,
): Promise<PackageRemedy | undefined> {
  if (from === undefined) return undefined;
  const { files, folder = "" } = from;
  const wanted = names.map(normalizePackageName);
  for (const one of folderAndAncestors(folder)) {
    const usage = detectPackageUsage({ files, gpus: 0, command: "" }, []);
    // A file that is not text has no extra to suggest, and must not hide the run's own failure.
    const project = await readPythonProject(usage, one, []).catch(() => undefined);
    if (project === undefined) continue;
    const literal = project.isDynamic ? literalExtrasIn((await scanText(files, project.file)) ?? "") : [];
    const [smallest] = [...extrasOf(project), ...literal]
      .filter(([, packages]) => packages.some((name) => wanted.includes(name)))
      .sort((a, b) => a[1].length - b[1].length);
    return remedy("extra", smallest?.[0]);
  }
  return undefined;
}

/**
 * Finds a package of this name in a lock file, such as one of a group that setup does not install. One from another index or from
 * a repository is skipped, because `--with` would take its public namesake.
 */
async function lockedPackageNamed(
  module: string,
  { files, folder = "" }: RemedyProject,
): Promise<string | undefined> {
  const name = normalizePackageName(module);
  for (const path of folderAndAncestors(folder).flatMap((one) =>
    LOCK_FILES.map((file) => joinPaths(one, file)),
  )) {
    const lock = tableOf(parseToml((await scanText(files, path)) ?? ""));
    const locked = tablesOf(lock.package).find((one) => one.name === name);
    if (locked === undefined) continue;
    const [registry = ""] = stringsOf(valueAt(locked, "source.registry"));
    const isPublic =
      locked.source === undefined ||
      (await files.indexHosts?.())?.some((host) => registry.startsWith(`https://${host}/`));
    const [version = ""] = stringsOf(locked.version);
    return isPublic && /^[\w.!+]+$/.test(version) ? `${name}==${version}` : undefined;
  }
  return undefined;
}

/** Reads the extras that a setup.py or setup.cfg spells out. */
function literalExtrasIn(text: string): [string, string[]][] {
  const section = /^\[options\.extras_require\]((?:\n(?!\[).*)*)/m.exec(text)?.[1];
  const entries = section
    ? section.matchAll(/^([\w.-]+) *=(.*(?:\n[ \t].*)*)/gm)
    : (/extras_require\s*=\s*\{[^}]*/i.exec(text)?.[0] ?? "").matchAll(
        /["']([\w.-]+)["']\s*:\s*\[((?:"[^"]*"|'[^']*'|[^\]"'])*)\]/g,
      );
  return [...entries].map(([, extra = "", list = ""]) => [
    extra,
    (list.match(/\b[a-z][\w.-]*/gi) ?? []).map(normalizePackageName),
  ]);
}

/** Looks for a package with this module within two levels of the project's root, and then beside the project. */
async function nearbyPackageWith(module: string, files: ProjectFiles): Promise<string | undefined> {
  const entriesOf = async (folder: string) =>
    (await files.list(folder))
      .filter((name) => !name.startsWith("."))
      .slice(0, MAX_NEIGHBOURS)
      .map((name) => joinPaths(folder, name));
  for (const parent of ["", ...(await entriesOf("")), ".."])
    for (const folder of await entriesOf(parent))
      if (
        files.relativePathOf?.(folder) !== "" &&
        isPackageFolder(await files.list(folder)) &&
        (await modulesIn(files, folder)).includes(module)
      )
        return folder;
  return undefined;
}
