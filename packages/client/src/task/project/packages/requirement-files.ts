/**
 * Finds and parses pip requirements files. Files from a user's machine often have lines that would fail in a pod, such as
 * Windows-only packages or local `file:///` paths. The reader collects `sed` edits for those lines, and the setup script
 * applies them to a temporary copy, so the user's files are never changed.
 */

import { folderOf, joinPaths } from "../../../base/paths.ts";
import { shellQuoted } from "../../../base/shell-syntax.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";
import { type PackageUrl, packageUrlsIn } from "./addresses.ts";
import { type DecodedFile, readText, resolveInProject } from "./text.ts";
import { type Requirement, requirementsIn } from "./versions.ts";

/** The combined contents of some requirements files and the files they include. */
export interface RequirementList {
  readonly requirements: Requirement[];
  readonly addresses: PackageUrl[];
  /** The project folders that are installed as packages. */
  readonly locals: string[];
  /** All project files and folders that pip reads during the installation. */
  readonly paths: string[];
  readonly warnings: TaskWarning[];
  /** The pip options found in the files, such as `--no-index`. */
  readonly options: Set<string>;
  /** False if the files list nothing to install. */
  hasPackages: boolean;
  /** True if the files contain a path relative to pip's working folder. */
  hasPaths: boolean;
}

/** A requirements file, and the edits it needs before pip can install it. */
interface RequirementsFile extends DecodedFile {
  readonly path: string;
  readonly isConstraint: boolean;
  /** Commands for `sed -E`. */
  readonly edits: ReadonlySet<string>;
}

/** Packages that `pip freeze` lists on Windows, macOS, Ubuntu or conda, but that pip cannot install in a pod. */
const PLATFORM_ONLY_PACKAGES =
  /^(pywin32|pypiwin32|pywinpty|windows-curses|pyobjc.*|tensorflow-(macos|metal|intel)|pkg-resources|python-apt|mkl-(fft|random|service)|(ana)?conda(-.*)?|libmambapy|menuinst|navigator-updater)$/;
/** Standard library modules that people list by mistake. */
const STDLIB_NAMES = /^(python|os|sys|re|json|math|time|random|pickle|collections|itertools|glob|copy|csv)$/;
const INCLUDE = /^(?:-([rc])|--(r)equirement|--(c)onstraint)[\s=]*(.+)/;
const SED_DELETE_INCLUDES = "/^\\s*(-[rc]|--requirement|--constraint)/d";
/** Invisible characters and colour codes that get copied from web pages and terminals. */
const INVISIBLE_CHARACTERS = /[\u00a0\u200b\ufeff]|\p{Cc}\[[0-9;]*m/gu;
/** Matches a version in the style of conda (`name=1.0`) or `pip list` (`name 1.0`). */
const NONSTANDARD_PIN = /^([\w.-]+)(?: *= *| +)(\d[\w.+]*)$/;

const MAIN_FILE_NAME = /^(requirements?|base|main|common|core|default|runtime|prod(uction)?)$/;
const TRAINING_FILE_NAME = /^train(ing)?$/;
const IRRELEVANT_FILE_NAME =
  /dev|test|doc|lint|style|format|typing|build|^ci$|optional|extra|demo|mac|osx|win|rocm|amd|tpu|xpu|npu|constraint/;

/** Returns true for the path of a requirements file, such as `requirements-dev.txt` or `requirements/base.txt`. */
export const isRequirementsFile = (path: string): boolean =>
  /(^|\/)(([^/]*[-_.])?requirements?([-_.][^/]*)?|requirements\/[^/]+)\.txt$/i.test(path);

/** Chooses a folder's main requirements file and its training file. If there is no main file, a sole candidate is used. */
export async function requirementFilesIn(
  files: ProjectFiles,
  folder: string,
  gpus: number,
): Promise<string[]> {
  const below = (await files.list(joinPaths(folder, "requirements"))).map((name) => `requirements/${name}`);
  const all = [...(await files.list(folder)).toSorted(), ...below.toSorted()].filter(isRequirementsFile);
  const purposeOf = (path: string) =>
    path
      .toLowerCase()
      .replace(/^.*\/|\.txt$/g, "")
      .replace(/[-_.]requirements?|requirements?[-_.]/, "");
  const named = (purpose: RegExp) => all.filter((path) => purpose.test(purposeOf(path))).slice(0, 1);
  const others = all.filter((path) => !IRRELEVANT_FILE_NAME.test(purposeOf(path)));
  const [main] = [
    ...named(/^requirements$/),
    ...named(MAIN_FILE_NAME),
    ...named(gpus > 0 ? /^(gpu|cuda)$/ : /^cpu$/),
    ...(others.length === 1 ? others : []),
  ];
  return [...new Set([main ?? [], named(TRAINING_FILE_NAME)].flat())].map((path) => joinPaths(folder, path));
}

/** Reads requirements files the way pip does when run from `folder`. */
export class RequirementReader {
  readonly list: RequirementList = {
    requirements: [],
    addresses: [],
    locals: [],
    paths: [],
    warnings: [],
    options: new Set(),
    hasPackages: false,
    hasPaths: false,
  };
  private readonly read = new Map<string, RequirementsFile>();
  private readonly files: ProjectFiles;
  private readonly folder: string;

  constructor(files: ProjectFiles, folder: string) {
    this.files = files;
    this.folder = folder;
  }

  /** Returns false if there is no such file. */
  async addFile(path: string, isConstraint = false): Promise<boolean> {
    if (this.read.has(path)) return true;
    const found = await readText(this.files, path);
    if (found === undefined) return false;
    this.list.paths.push(path);
    const edits = new Set<string>();
    this.read.set(path, { ...found, path, isConstraint, edits });
    const text = found.text.replace(INVISIBLE_CHARACTERS, "");
    if (text !== found.text) edits.add("s/\\xc2\\xa0|\\xe2\\x80\\x8b|\\x1b\\[[0-9;]*m//g");
    const lines = text
      .replace(/(^|\s)#.*/g, "")
      .replaceAll("\\\n", " ")
      .split("\n");
    const skipped: string[] = [];
    for (const line of lines.map((one) => one.trim()).filter(Boolean)) {
      const repair = await this.addLine(line, path, isConstraint);
      if (repair !== undefined) edits.add(repair.edit);
      if (repair?.skipped !== undefined) skipped.push(repair.skipped);
    }
    if (skipped.length > 0) {
      const named = skipped.length > 3 ? [...skipped.slice(0, 3), `${skipped.length - 3} more`] : skipped;
      const message = `Setup skips what ${path} names and pip cannot get in a pod: ${named.join(", ")}.`;
      this.list.warnings.push({ kind: "package-skipped", message });
    }
    if (edits.has(SED_STRIP_FILE_URL)) {
      const message = `${path} names files of another machine (@ file:///), so setup takes those packages from the index, in any version.`;
      this.list.warnings.push({ kind: "package-unpinned", message });
    }
    return true;
  }

  /** Parses one line. If pip would fail on it, returns the edit that repairs it. */
  async addLine(line: string, file: string, isConstraint = false): Promise<Repair | undefined> {
    const { list } = this;
    const [, short, r, c, included] = INCLUDE.exec(line) ?? [];
    const addresses = packageUrlsIn(line, file);
    list.addresses.push(...addresses);
    for (const option of line.match(/(?<=^|\s)--[a-z-]+/g) ?? []) list.options.add(option);
    if (included !== undefined && addresses.length === 0) {
      const path = resolveInProject(folderOf(file), included.replace(/^["']|["']$/g, ""));
      const isThere =
        path !== undefined && (await this.addFile(path, isConstraint || (short ?? r ?? c) === "c"));
      return isThere ? undefined : { edit: SED_DELETE_INCLUDES, skipped: included };
    }
    const links = /^(?:-f|--find-links)[\s=]*(.+)/.exec(line)?.[1];
    if (links !== undefined && addresses.length === 0) {
      list.hasPaths = true;
      // pip first looks relative to the requirements file.
      const paths = [folderOf(file), this.folder].flatMap((folder) => resolveInProject(folder, links) ?? []);
      return (await this.addPath(paths)) === undefined ? skipLineRepair(line, links) : undefined;
    }
    if (NONSTANDARD_PIN.test(line))
      return (
        (await this.addLine(line.replace(NONSTANDARD_PIN, "$1==$2"), file, isConstraint)) ?? {
          edit: "s/^([-_.[:alnum:]]+)( *= *| +)([0-9])/\\1==\\3/",
        }
      );
    if (/^-(?!e|-editable|r|-requirement)/.test(line)) return undefined;
    const target = line.replace(/^(-e|--editable)[\s=]*/, "");
    const [requirement] = requirementsIn(target, file);
    const name = /^[\w.-]+/.exec(target)?.[0] ?? "";
    if (
      requirement &&
      !target.includes(";") &&
      [PLATFORM_ONLY_PACKAGES, STDLIB_NAMES].some((names) => names.test(requirement.name))
    )
      return { edit: `/^\\s*${escapeForSed(name)}([^-_.[:alnum:]]|$)/d`, skipped: name };
    const isPath =
      addresses.length === 0 && /^([.~/]|file:|[a-z]:\\|[\w.-]+\/)|\.(whl|tar\.gz|zip)$/i.test(target);
    if (/^[\w.-]+(\[.*\])?\s*@\s*file:\/\/\//.test(target)) {
      list.requirements.push(...requirementsIn(name, file));
      list.hasPackages = true;
      return { edit: SED_STRIP_FILE_URL };
    }
    if (isPath || (target !== line && addresses.length === 0)) {
      const typed = target.replace(/^file:(\/\/)?|\[.*|\s*;.*|#egg=.*/g, "");
      const path = await this.addPath([resolveInProject(this.folder, typed) ?? []].flat());
      if (path === undefined) return skipLineRepair(line, typed);
      if ((await this.files.list(path)).length > 0) list.locals.push(path);
      list.hasPaths = true;
    } else if (requirement) list.requirements.push(requirement);
    else if (addresses.length === 0 && !target.includes(";"))
      return skipLineRepair(line, JSON.stringify(line.slice(0, 40)));
    list.hasPackages ||= !isConstraint;
    if (requirement?.name !== "sklearn") return undefined;
    return { edit: "s/^sklearn([^-_.[:alnum:]].*|$)/scikit-learn/" };
  }

  /** Records and returns the first of these paths that exists in the project. */
  private async addPath(paths: readonly string[]): Promise<string | undefined> {
    for (const path of paths) {
      if ((await this.files.list(path)).length === 0 && !(await this.files.read(path, 0))) continue;
      this.list.paths.push(path);
      return path;
    }
    return undefined;
  }

  /**
   * Returns shell lines that write repaired files under the path prefix `copy`, and the pip arguments that install them.
   * Returns undefined if no repair is needed.
   */
  repaired(copy: string): { readonly lines: string[]; readonly words: string[] } | undefined {
    const all = [...this.read.values()];
    if (all.every(({ isForPip, edits }) => isForPip && edits.size === 0)) return undefined;
    const parts = [false, true].flatMap((isConstraint) => {
      const own = all.filter((file) => file.isConstraint === isConstraint);
      if (own.length === 0) return [];
      const prints = own.map(({ path, encoding }) =>
        encoding === "UTF-8"
          ? `cat ${shellQuoted(path)}`
          : `iconv -f ${encoding} -t UTF-8 ${shellQuoted(path)}`,
      );
      const edits = new Set([
        "s/\\xef\\xbb\\xbf//g",
        SED_DELETE_INCLUDES,
        ...own.flatMap(({ edits }) => [...edits]),
      ]);
      const print = prints.length === 1 ? prints[0] : `{ ${prints.join("; echo; ")}; }`;
      const to = isConstraint ? `${copy}-constraints.txt` : `${copy}.txt`;
      const line = `${print} | ${own.some(({ hasBareReturns }) => hasBareReturns) ? "tr '\\r' '\\n' | " : ""}LC_ALL=C sed -E ${shellQuoted([...edits].join("; "))} >${to}`;
      return { line, words: [isConstraint ? "-c" : "-r", to] };
    });
    return { lines: parts.map(({ line }) => line), words: parts.flatMap(({ words }) => words) };
  }
}

interface Repair {
  readonly edit: string;
  /** The package or path that the edit leaves out. */
  readonly skipped?: string;
}

const SED_STRIP_FILE_URL = "s| *@ *file:///.*||";

const escapeForSed = (text: string): string => text.replace(/[\\.*+?^$(){}|[\]/]/g, "\\$&");

const skipLineRepair = (line: string, skipped: string): Repair => ({
  edit: `/^\\s*${escapeForSed(line)}\\s*(\\s#|$)/d`,
  skipped,
});
