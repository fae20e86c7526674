/**
 * Finds and parses pip requirements files, so that the plan knows their hosts, paths and pins. It also warns about the lines that
 * the installer's requirements.py skips in the pod.
 */

import type { TaskWarning } from "@dekuper/protocol";
import { folderOf, joinPaths } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";
import { type PackageUrl, packageUrlsIn } from "./addresses.ts";
import { isStdlibModule } from "./import-names.ts";
import {
  findPath,
  type LocalReference,
  type LocalRequirement,
  parseLocalRequirement,
  pathIn,
} from "./local-paths.ts";
import { readText } from "./text.ts";
import { normalizePackageName, type Requirement, requirementsIn } from "./versions.ts";

/** The combined contents of some requirements files and the files they include. */
export interface RequirementList {
  readonly requirements: Requirement[];
  readonly addresses: PackageUrl[];
  /** The project folders that are installed as packages. */
  readonly locals: string[];
  /** The requirements files themselves. */
  readonly paths: string[];
  readonly references: LocalReference[];
  readonly warnings: TaskWarning[];
  /** The pip options found in the files, such as `--no-index`. */
  readonly options: Set<string>;
  /** False if the files list nothing to install. */
  hasPackages: boolean;
}

/** `pip freeze` names the folder in which conda, Poetry or Apple built or stored a published package. */
const PUBLISHED_BUILD_PATH =
  /^\/(.*\/)?(work$|[^/]*_\d{10,}\/|(croot|conda-bld|feedstock_root|pypoetry|AppleInternal)\/)/;
const PATH_OPTION = /^(?:-([rcf])|--(r)equirement|--(c)onstraint|--(f)ind-links)[\s=]*(.+)/;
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
    references: [],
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
    const text = found.replace(INVISIBLE_CHARACTERS, "");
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
      const message = `These lines of ${path} name nothing that pip can install, and are skipped: ${named.join(", ")}.`;
      this.list.warnings.push({ kind: "packages", message });
    }
    return true;
  }

  /** Parses one line. Returns what it names if setup will skip it, except that a missing local package is in `references`. */
  async addLine(line: string, file: string, isConstraint = false): Promise<string | undefined> {
    const { list } = this;
    const addresses = packageUrlsIn(line, file);
    list.addresses.push(...addresses);
    for (const option of line.match(/(?<=^|\s)--[a-z-]+/g) ?? []) list.options.add(option);
    const [kind, written = ""] = PATH_OPTION.exec(line)?.slice(1).filter(Boolean) ?? [];
    if (kind !== undefined && addresses.length === 0 && !pathIn(written).includes("${")) {
      // pip first looks relative to the requirements file.
      for (const folder of [folderOf(file), this.folder]) {
        const { named, path } = await findPath(this.files, folder, pathIn(written));
        if (path === undefined) continue;
        list.references.push({ named, path, file, isHandled: true });
        if (kind === "f" || (await this.addFile(path, isConstraint || kind === "c"))) return undefined;
      }
      return written;
    }
    if (NONSTANDARD_PIN.test(line))
      return this.addLine(line.replace(NONSTANDARD_PIN, "$1==$2"), file, isConstraint);
    if (/^-(?!e|-editable|r|-requirement)/.test(line)) return undefined;
    list.hasPackages ||= !isConstraint;
    const local = parseLocalRequirement(line);
    if (local !== undefined) return void (await this.addLocal(local, file));
    const [requirement] = requirementsIn(line, file);
    const name = /^[\w.-]+/.exec(line)?.[0] ?? "";
    if (requirement && !line.includes(";") && (name === "python" || isStdlibModule(name))) return name;
    if (requirement) list.requirements.push(requirement);
    const variable = /\$\{\w+\}\S*/.exec(line)?.[0];
    if (variable !== undefined && addresses.length === 0) list.addresses.push({ url: variable, file });
    const isKept = requirement || variable || addresses.length > 0 || line.includes(";");
    return isKept ? undefined : JSON.stringify(line.slice(0, 40));
  }

  private async addLocal({ name, path: written }: LocalRequirement, file: string): Promise<void> {
    const { list } = this;
    const { named, path } = await findPath(this.files, this.folder, written);
    if (name !== "" && PUBLISHED_BUILD_PATH.test(written) && (path === undefined || path.endsWith(".whl"))) {
      list.requirements.push(...requirementsIn(name, file));
      const message = `${file} names files of another machine (@ file:///), so setup takes those packages from the index, in any version.`;
      if (!list.warnings.some((one) => one.message === message))
        list.warnings.push({ kind: "packages", message });
      return;
    }
    list.references.push({ name: normalizePackageName(name), named, path, file, isHandled: true });
    if (path !== undefined) list.locals.push(path);
  }
}
