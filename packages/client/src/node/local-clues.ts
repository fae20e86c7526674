/** The remedies that come from a look at this machine and at earlier runs, mostly for paths that the task could not use. */

import { existsSync, globSync, readFileSync, type Stats, statSync } from "node:fs";
import { basename, delimiter, dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { isKeyPath } from "@dekuper/project/secrets";
import { shellQuote } from "@dekuper/protocol";
import type { Origin } from "../run/record.ts";
import type { Failure, LocalClues, Remedy } from "../run/remedies/remedy.ts";

/** Where a failed run was launched. */
export interface Workspace {
  /** The folder in which the run is repeated. The paths of a remedy are relative to it. */
  readonly folder: string;
  readonly origin: Origin;
  readonly excludedPaths: readonly string[];
  /** True if the run was resumed or reached a step, so that it must have had its inputs. */
  readonly hasTrained: boolean;
  /** The user's variables. */
  readonly shell: NodeJS.Dict<string>;
  /** Finds the newest earlier run that wrote a path of the log. */
  findWriter(path: string): Promise<{ readonly name: string; readonly path: string } | undefined>;
}

type LocalFailure = Failure & Workspace;

export function localCluesIn(workspace: Workspace): LocalClues {
  const { folder, shell } = workspace;
  const here = (failure: Failure): LocalFailure => ({ ...failure, ...workspace });
  const isSystemFolder = (path: string): boolean => isAbsolute(path) && !path.startsWith(`${shell.HOME}/`);
  return {
    missingFile: (words, failure) => fileRemedy(words, here(failure)),
    projectModule: (module, failure) => projectModuleRemedy(module, here(failure)),
    permission: (failure) => permissionRemedy(here(failure)),
    excludedPath: (failure) => excludedPathRemedy(here(failure)),
    hasModule: (name) => existsSync(join(folder, `${name}.py`)),
    hasProgram: (name) =>
      (shell.PATH ?? "")
        .split(delimiter)
        .some((path) => isSystemFolder(path) && existsSync(join(path, name))),
    hasVariable: (name) => shell[name] !== undefined,
  };
}

const POD_FOLDER = /^\/(input|workspace)\//;
/** Both machines have these, and an error names them for other reasons. */
const SYSTEM_PATH =
  /^\/(bin|sbin|usr|lib\w*|etc|proc|sys|dev|run|opt|output)(\/|$)|^\/(tmp|var|home|root)?\/?$/;
const MISSING_PARENT = /Parent directory (.+) does not exist|non-existent directory: '(.+)'/;
const WRITE = /open\(.*["'][wax][bt+]*["']|\.(write_(text|bytes)|save\w*)\(|cannot create/;
/** Hidden folders, and the usual ones for results. */
const UNLIKELY_INPUT =
  /(^|\/)(\.[^/]*|wandb|(\w+_)?(out(put)?s?|logs?|runs?|results?|te?mp|cache|checkpoints?))$/i;
const MAX_CANDIDATES = 12;

const isWithin = (path: string, folder: string): boolean => `${path}${sep}`.startsWith(`${folder}${sep}`);
const statOf = (path: string): Stats | undefined => (existsSync(path) ? statSync(path) : undefined);

/** Returns the local folders that a relative path of the log may start from. */
function foldersOf({ origin }: LocalFailure): string[] {
  return [...new Set([origin.startedIn, origin.project, origin.root])].filter(
    (folder) => folder !== undefined,
  );
}

/** Offers to upload a local path that was excluded. */
function uploadRemedy(local: string, { origin, excludedPaths, folder }: LocalFailure): Remedy | undefined {
  const excluded = [origin.project, origin.root]
    .flatMap((base) => (base && excludedPaths.map((path) => join(base, path))) || [])
    .find((one) => isWithin(local, one));
  if (excluded === undefined) return undefined;
  const value = relative(folder, excluded);
  if (existsSync(join(excluded, "pyvenv.cfg")))
    return {
      cause: `${value} is this machine's virtual environment, which would not work in a pod.`,
      step: "list its packages in requirements.txt, and leave that path out of the command",
    };
  return isKeyPath(relative(folder, local), false)
    ? { cause: `${value} holds keys, so it was not uploaded.`, step: "pass the keys as variables" }
    : { cause: `${value} was excluded from the upload.`, setting: { name: "inputs", value } };
}

/**
 * A folder that git ignores arrives empty, so code that lists it fails later, with an error that names no path. This blames an
 * excluded path that a file of the traceback names.
 */
function excludedPathRemedy(failure: LocalFailure): Remedy | undefined {
  const { error, origin, excludedPaths, hasTrained, folder } = failure;
  const { root = folder } = origin;
  if (hasTrained) return undefined;
  const code = (error?.lines ?? [])
    .flatMap(
      (line) => /^(?:\[\w+\]: )? *File "(?:\/input\/|\/workspace\/)?(\w[^"]*\.py)"/.exec(line)?.[1] ?? [],
    )
    .map((path) => join(root, path))
    .filter((path) => isWithin(path, root) && statOf(path)?.isFile())
    .flatMap((path) => readFileSync(path, "utf8").split("\n"));
  const names = code
    .filter((line) => !WRITE.test(line))
    .flatMap((line) => [...line.matchAll(/(?<!\[)["'](?:\.\/)?([\w./-]+)/g)].map(([, name = ""]) => name));
  const named = excludedPaths.find(
    (path) => !UNLIKELY_INPUT.test(path) && names.some((name) => `${name}/`.startsWith(`${path}/`)),
  );
  const remedy = named === undefined ? undefined : uploadRemedy(join(root, named), failure);
  return remedy?.setting ? { ...remedy, cause: `Likely, but not certain: ${remedy.cause}` } : undefined;
}

async function fileRemedy(words: readonly string[], failure: LocalFailure): Promise<Remedy | undefined> {
  const message = failure.error?.message ?? "";
  // The first word of `run.sh: line 2: …` is who complains, and not what is missing.
  const paths = [...new Set(words)].filter((word) => /\w/.test(word) && !message.startsWith(`${word}: `));
  const likely = paths
    .filter((word) => /[./]/.test(word) || message.includes(`'${word}'`))
    .slice(0, MAX_CANDIDATES);
  const unwritable = outputFolderRemedy(likely[0], failure);
  if (unwritable !== undefined) return unwritable;
  for (const word of paths) {
    const found = localFileRemedy(word.replace(POD_FOLDER, ""), likely.includes(word), failure);
    if (found !== undefined) return found;
  }
  for (const word of likely) {
    const writer = await failure.findWriter(word);
    if (writer !== undefined)
      return {
        cause: `${writer.path} is in the result of ${writer.name}, which this run did not get.`,
        setting: { name: "after", value: writer.name },
      };
  }
  return undefined;
}

function localFileRemedy(path: string, isLikely: boolean, failure: LocalFailure): Remedy | undefined {
  const { folder, file, origin } = failure;
  const { root = folder } = origin;
  const local = foldersOf(failure)
    .map((base) => resolve(base, path))
    .find(existsSync);
  if (local === undefined) return undefined;
  const value = relative(folder, local) || ".";
  const isInside = isWithin(local, root);
  if (isAbsolute(path) && isInside)
    return {
      ...uploadRemedy(local, failure),
      cause: `${path} is a path of this machine.`,
      step: `make the code read ${value} instead`,
    };
  const excluded = uploadRemedy(local, failure);
  if (
    excluded !== undefined ||
    !isLikely ||
    SYSTEM_PATH.test(path) ||
    isKeyPath(path, false) ||
    isWithin(root, local)
  )
    return excluded;
  if (!isInside)
    return {
      cause: `${path} is outside the project.`,
      step: `make the code read ${relative(folder, join(root, basename(local)))} instead`,
      setting: { name: "inputs", value: isAbsolute(path) ? path : value },
    };
  // Without a task file a whole repository is uploaded, so the file was there, and the code looked in another folder.
  if (file === undefined && existsSync(join(root, ".git"))) return undefined;
  return { cause: `The task did not find ${path}, which you have.`, setting: { name: "inputs", value } };
}

/** Recognizes a write into a folder that does not exist. */
function outputFolderRemedy(
  path: string | undefined,
  { error, folder, file }: LocalFailure,
): Remedy | undefined {
  const named = MISSING_PARENT.exec(error?.message ?? "")
    ?.slice(1)
    .find(Boolean);
  const parent = named ?? (path && error?.lines.some((line) => WRITE.test(line)) ? dirname(path) : ".");
  if (parent === ".") return undefined;
  const cause = `The folder ${parent} does not exist.`;
  const wouldBeUploaded = file === undefined && /^\w/.test(parent) && !existsSync(join(folder, parent));
  return wouldBeUploaded
    ? { cause, command: `mkdir -p ${shellQuote(parent)}` }
    : { cause, step: "make the code create it" };
}

/** Handles a module of the project itself, which must never be looked for on an index. */
function projectModuleRemedy(module: string, failure: LocalFailure): Remedy | undefined {
  const { folder, file, spec, error, origin } = failure;
  const { root = folder } = origin;
  const scripts = (error?.lines ?? []).flatMap(
    (line) => /^ *File "\/(?:input|workspace)\/(.+)\/[^/]+"/.exec(line)?.[1] ?? [],
  );
  const local = [...foldersOf(failure), ...[...scripts, "src", "lib"].map((path) => join(root, path))]
    .flatMap((base) => [join(base, `${module}.py`), join(base, module)])
    .find(holdsCode);
  const lacks = `Python lacks ${module}.`;
  if (local === undefined) return pythonPathRemedy(module, failure);
  const excluded = uploadRemedy(local, failure);
  if (excluded !== undefined) return { ...excluded, cause: `${lacks} ${excluded.cause}` };
  const path = relative(folder, local);
  if (file !== undefined && !file.endsWith(".task.yaml"))
    return { cause: `${lacks} You have it in ${path}.`, setting: { name: "inputs", value: path } };
  const value = `PYTHONPATH=${[...new Set([dirname(path), ...(spec.env.PYTHONPATH?.split(":") ?? [])])].join(":")}`;
  return {
    cause: `${lacks} Your project has ${path}, but not where Python looks.`,
    setting: { name: "env", value },
  };
}

/** Handles a module that Python finds here through a folder of the user's PYTHONPATH. */
function pythonPathRemedy(module: string, { shell, folder, spec }: LocalFailure): Remedy | undefined {
  const local = (shell.PYTHONPATH?.split(delimiter) ?? [])
    .filter((entry) => entry !== "" && !/(site|dist)-packages$/.test(entry))
    .flatMap((entry) => [resolve(folder, entry, `${module}.py`), resolve(folder, entry, module)])
    .find(holdsCode);
  if (local === undefined) return undefined;
  const value = `PYTHONPATH=${[...new Set(["/input", ...(spec.env.PYTHONPATH?.split(":") ?? [])])].join(":")}`;
  return {
    cause: `Python lacks ${module}, which your PYTHONPATH finds outside the project.`,
    setting: { name: "inputs", value: local },
    more: [{ name: "env", value }],
  };
}

/** A folder such as `wandb` or `datasets` may have the name of a module and hold only data, or that module's whole project. */
const holdsCode = (path: string): boolean =>
  path.endsWith(".py")
    ? existsSync(path)
    : globSync("*.py", { cwd: path }).some((name) => name !== "setup.py") &&
      !existsSync(join(path, "pyproject.toml"));

/** Recognizes a script of the project that is not executable. */
function permissionRemedy({ error, incidents, folder }: LocalFailure): Remedy | undefined {
  const logged = /([^\s:"']+)"?: [Pp]ermission denied|Permission denied: '(.+)'/.exec(error?.message ?? "");
  const observed = incidents.flatMap(
    (one) => (one.kind === "not-run" && one.reason === "not-executable" && one.program) || [],
  );
  const path = logged?.slice(1).find(Boolean) ?? observed[0];
  if (path === undefined || !/^(\.\/)?\w/.test(path) || !isWithin(resolve(folder, path), folder))
    return undefined;
  const facts = statOf(resolve(folder, path));
  if (!facts?.isFile() || (facts.mode & 0o100) !== 0) return undefined;
  return { cause: `${path} is not executable.`, command: `chmod +x ${shellQuote(path)}` };
}
