/**
 * Finds and parses pip requirements files, so that the plan knows their hosts, paths and pins. It also warns about the lines that
 * the installer's requirements.py skips in the pod.
 */

import { folderOf, joinPaths } from "../../../base/paths.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";
import { type PackageUrl, packageUrlsIn } from "./addresses.ts";
import { isStdlibModule } from "./import-names.ts";
import { readText, resolveInProject } from "./text.ts";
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
}

const FOREIGN_FILE_URL = /^[\w.-]+(\[.*\])?\s*@\s*file:\/\/\//;
const INCLUDE = /^(?:-([rc])|--(r)equirement|--(c)onstraint)[\s=]*(.+)/;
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
  };
  private readonly read = new Set<string>();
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
    this.read.add(path);
    const text = found.text.replace(INVISIBLE_CHARACTERS, "");
    const lines = text
      .replace(/(^|\s)#.*/g, "")
      .replaceAll("\\\n", " ")
      .split("\n");
    const skipped: string[] = [];
    for (const line of lines.map((one) => one.trim()).filter(Boolean)) {
      const named = await this.addLine(line, path, isConstraint);
      if (named !== undefined) skipped.push(named);
    }
    if (skipped.length > 0) {
      const named = skipped.length > 3 ? [...skipped.slice(0, 3), `${skipped.length - 3} more`] : skipped;
      const message = `Setup skips what ${path} names and pip cannot get in a pod: ${named.join(", ")}.`;
      this.list.warnings.push({ kind: "package-skipped", message });
    }
    if (lines.some((line) => FOREIGN_FILE_URL.test(line))) {
      const message = `${path} names files of another machine (@ file:///), so setup takes those packages from the index, in any version.`;
      this.list.warnings.push({ kind: "package-unpinned", message });
    }
    return true;
  }

  /** Parses one line. Returns what it names if setup will skip it. */
  async addLine(line: string, file: string, isConstraint = false): Promise<string | undefined> {
    const { list } = this;
    const [, short, r, c, included] = INCLUDE.exec(line) ?? [];
    const addresses = packageUrlsIn(line, file);
    list.addresses.push(...addresses);
    for (const option of line.match(/(?<=^|\s)--[a-z-]+/g) ?? []) list.options.add(option);
    if (included !== undefined && addresses.length === 0) {
      const path = resolveInProject(folderOf(file), included.replace(/^["']|["']$/g, ""));
      const isThere =
        path !== undefined && (await this.addFile(path, isConstraint || (short ?? r ?? c) === "c"));
      return isThere ? undefined : included;
    }
    const links = /^(?:-f|--find-links)[\s=]*(.+)/.exec(line)?.[1];
    if (links !== undefined && addresses.length === 0) {
      // pip first looks relative to the requirements file.
      const paths = [folderOf(file), this.folder].flatMap((folder) => resolveInProject(folder, links) ?? []);
      return (await this.addPath(paths)) === undefined ? links : undefined;
    }
    if (NONSTANDARD_PIN.test(line))
      return this.addLine(line.replace(NONSTANDARD_PIN, "$1==$2"), file, isConstraint);
    if (/^-(?!e|-editable|r|-requirement)/.test(line)) return undefined;
    const target = line.replace(/^(-e|--editable)[\s=]*/, "");
    const [requirement] = requirementsIn(target, file);
    const name = /^[\w.-]+/.exec(target)?.[0] ?? "";
    if (requirement && !target.includes(";") && (name === "python" || isStdlibModule(name))) return name;
    const isPath =
      addresses.length === 0 && /^([.~/]|file:|[a-z]:\\|[\w.-]+\/)|\.(whl|tar\.gz|zip)$/i.test(target);
    if (FOREIGN_FILE_URL.test(target)) {
      list.requirements.push(...requirementsIn(name, file));
      list.hasPackages = true;
      return undefined;
    }
    if (isPath || (target !== line && addresses.length === 0)) {
      const typed = target.replace(/^file:(\/\/)?|\[.*|\s*;.*|#egg=.*/g, "");
      const path = await this.addPath([resolveInProject(this.folder, typed) ?? []].flat());
      if (path === undefined) return typed;
      if ((await this.files.list(path)).length > 0) list.locals.push(path);
    } else if (requirement) list.requirements.push(requirement);
    else if (addresses.length === 0 && !target.includes(";")) return JSON.stringify(line.slice(0, 40));
    list.hasPackages ||= !isConstraint;
    return undefined;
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
}
