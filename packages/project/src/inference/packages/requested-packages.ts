/** Checks the values of `--with` and `--extra`, so that a mistake in them costs nothing. */

import { DekuperError } from "@dekuper/protocol";
import type { ProjectFiles } from "../../base/project-files.ts";
import { packageUrlsIn } from "./addresses.ts";
import type { PythonProject } from "./declaration.ts";
import { ARCHIVE, findPath, isPackageFolder, parseLocalRequirement } from "./local-paths.ts";
import { stringsOf, tableOf, valueAt } from "./text.ts";
import { normalizePackageName, requirementsIn } from "./versions.ts";

export interface PackageRequests {
  /** Requirements, URLs and local paths to install in addition to the project's packages. */
  readonly with?: readonly string[] | undefined;
  /** The project's extras to install, in addition to those that the code appears to need. */
  readonly extra?: readonly string[] | undefined;
  /** Keeps the image's torch and Python, whatever the project pins. */
  readonly imageTorch?: boolean | undefined;
}

/** As in uv, a comma separates packages, except between extras or version bounds. */
const PACKAGE_SEPARATOR = /,(?![^[]*\])(?!\s*[<>=!~])/;
const VERSION_BOUNDS = /^(([<>]=?|[=!~]=|===)v?\d[\w.*+!-]*(,|$))*$/;

/** Returns the requirements that the user typed in `folder`, with paths relative to the root. Throws `USAGE`. */
export async function requestedRequirements(
  files: ProjectFiles,
  folder: string,
  values: readonly string[],
): Promise<string[]> {
  const lines: string[] = [];
  for (const typed of values.flatMap((value) => value.split(PACKAGE_SEPARATOR)).map((one) => one.trim())) {
    const refusal = (expected: string) =>
      new DekuperError("USAGE", `--with: got ${JSON.stringify(typed)}, expected ${expected}.`);
    const local = parseLocalRequirement(typed);
    if (local !== undefined) {
      const { path } = await findPath(files, folder, local.path);
      if (path === undefined || !(ARCHIVE.test(path) || isPackageFolder(await files.list(path))))
        throw refusal("a wheel, or a folder with pyproject.toml or setup.py");
      lines.push(`./${path}${local.extras}`);
      continue;
    }
    const [requirement] = requirementsIn(typed.replace(/;.*/, ""), "");
    const isValid = requirement
      ? VERSION_BOUNDS.test(requirement.versions)
      : packageUrlsIn(typed, "")[0]?.url === typed;
    if (!isValid || /\p{Cc}|\s-|\.(txt|toml|ya?ml)$/u.test(typed))
      throw refusal("a package such as einops or 'numpy<2', a URL, or a path such as ../labkit");
    lines.push(typed);
  }
  return lines;
}

/** Returns the extras in a project's pyproject.toml, each with the names of its packages. */
export function extrasOf({ pyproject }: PythonProject): Map<string, string[]> {
  const tables = ["project.optional-dependencies", "tool.poetry.extras"].map((key) =>
    tableOf(valueAt(pyproject, key)),
  );
  return new Map(
    tables
      .flatMap(Object.entries)
      .map(([extra, lines]) => [
        extra,
        stringsOf(lines).flatMap((line) => requirementsIn(line, "").map(({ name }) => name)),
      ]),
  );
}

/** Throws `USAGE` if the project lacks one of these extras. Those that a build computes are checked in the pod. */
export function requireExtras(project: PythonProject | undefined, extras: readonly string[]): void {
  for (const extra of extras) {
    if (!/^\w[\w.-]*$/.test(extra))
      throw new DekuperError(
        "USAGE",
        `--extra: got ${JSON.stringify(extra)}, expected a name such as train.`,
      );
    const hint = "To add a package by its name, use --with.";
    if (project === undefined)
      throw new DekuperError(
        "USAGE",
        `--extra ${extra}: no pyproject.toml or setup.py declares extras for this task.`,
        { hint },
      );
    const known = [...extrasOf(project).keys()];
    if (
      (project.isDynamic && known.length === 0) ||
      known.map(normalizePackageName).includes(normalizePackageName(extra))
    )
      continue;
    const has = known.length === 0 ? "has no extras" : `has only ${new Intl.ListFormat("en").format(known)}`;
    throw new DekuperError("USAGE", `--extra ${extra}: ${project.file} ${has}.`, { hint });
  }
}
