import { existsSync } from "node:fs";
import { glob, readdir, realpath, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { basename, dirname, relative, resolve, sep } from "node:path";
import { OUTSIDE_FOLDER } from "@dekuper/project/packages";
import { DekuperError, msg, pathProblem, subject } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { InputRoot } from "../../task/inputs/walk.ts";

const withHomeFolder = (from: string): string => from.replace(/^~(?=$|[/\\])/, () => homedir());

/** Returns the absolute path or pattern that `from` names, without following symlinks. */
export const namedPathOf = (from: string, folder: string): string => resolve(folder, withHomeFolder(from));

/**
 * Resolves `from` to a single path, or to all matches of a pattern such as `*.py`. Throws `INPUT_MISSING`.
 * @param folder the task file's folder, as the caller wrote it
 * @param project the same folder with symlinks resolved
 */
export async function resolveInputPaths(
  { from, to }: { readonly from: string; readonly to?: string | undefined },
  folder: string,
  project: string,
): Promise<InputRoot[]> {
  const describe = (named: string, root: string, place: string, kind: InputRoot["kind"]): InputRoot => {
    const base = [resolve(folder), project].find((one) => isWithin(named, one));
    const own = base === undefined || to !== undefined ? "" : relative(base, named).split(sep).join("/");
    // A package from outside is a checkout like the project, with data and builds that git ignores.
    const isPackage =
      to?.startsWith(`${OUTSIDE_FOLDER}/`) &&
      ["pyproject.toml", "setup.py"].some((name) => existsSync(resolve(root, name)));
    const isProject = isPackage || isWithin(project, root) || isWithin(resolve(folder), named);
    return { root, place, own: pathProblem(own) ? undefined : own, kind: isProject ? "project" : kind };
  };
  const path = withHomeFolder(from);
  const named = resolve(folder, path);
  const root = await realpath(named).catch(() => undefined);
  if (root !== undefined) {
    const isFile = (await stat(root)).isFile();
    const place = to === "" && isFile ? basename(named) : to;
    return [describe(named, root, place ?? (named === resolve(folder) ? "" : basename(named)), "path")];
  }
  const matches: string[] = [];
  if (/[*?[{]/.test(path)) for await (const match of glob(path, { cwd: folder })) matches.push(match);
  if (matches.length === 0) throw await inputMissingError(from, named);
  return Promise.all(
    matches.sort().map(async (match) => {
      const one = resolve(folder, match);
      const real = await realpath(one).catch(async () => Promise.reject(await inputMissingError(match, one)));
      return describe(one, real, [to, basename(one)].filter(Boolean).join("/"), "pattern");
    }),
  );
}

async function inputMissingError(from: string, named: string): Promise<DekuperError> {
  const names = await readdir(dirname(named)).catch(() => []);
  const volume = /^(.+):\/+(.+)$/.exec(from); // Docker's `source:/target` syntax
  const like = names.find(
    (name) => name !== basename(named) && name.toLowerCase() === basename(named).toLowerCase(),
  );
  return new DekuperError("INPUT_MISSING", msg`${subject("inputs")}${from} does not exist (${named}).`, {
    details: { field: "inputs", from, path: named },
    ...(like && { hint: `There is ${like}: upper and lower case differ.` }),
    ...(volume && {
      hint: `Write { from: ${volume[1]}, to: ${volume[2]} }; the task finds it below /input.`,
    }),
  });
}
