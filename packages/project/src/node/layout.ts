/**
 * Observes how a task depends on the place of its project on this machine. inference/stand-ins.ts recreates that in the pod.
 * The project's path is passed on only if the task already contains it, so the provider learns nothing new.
 */

import { existsSync, realpathSync } from "node:fs";
import { realpath } from "node:fs/promises";
import { delimiter, join, relative, resolve, sep } from "node:path";
import type { SourceFile, TaskWarning } from "@dekuper/protocol";
import { sharedFolderOf } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import { baseNameOf } from "../base/paths.ts";
import { isWithinFolder } from "../inference/named-paths.ts";
import type { LocalLayout } from "../inference/stand-ins.ts";
import { POD_PATH } from "../inference/typed-paths.ts";
import type { Usage } from "../inference/usage.ts";
import { type Machine, resolveHere } from "./machine.ts";

/** Settings, lists of samples and code. A list that has absolute paths has one in its first lines. */
const TEXT_FILE = /\.(ya?ml|jsonl?|toml|cfg|conf|config|ini|gin|xml|txt|[ct]sv|li?st|scp|data|py|sh)$/;
const MAX_TEXT_FILES = 300;
const MAX_TEXT_BYTES = 32 * 1024;
const READ_BATCH = 50;
const MAX_LOOKUPS = 500;
const MAX_SPELLINGS = 4;
const MAX_PATH_LENGTH = 512;
const ABSOLUTE_PATH = /(?<![\w.~/$)}-])(?:~|\$HOME|\$\{HOME\})?(?:\/[\p{L}\p{N}_.@+-]+)+/gu;
const NAME_CHARACTER = /[\p{L}\p{N}_.@+-]/u;

export interface ObservedLayout extends LocalLayout {
  readonly warnings: readonly TaskWarning[];
}

/** `isIsolated` is false if pods are plain processes on this machine. */
export async function observeLayout(
  machine: Machine,
  usage: Usage,
  { leftOut, isIsolated }: { readonly leftOut: readonly string[]; readonly isIsolated: boolean },
): Promise<ObservedLayout> {
  const isEnvironment = (path: string): boolean =>
    ["pyvenv.cfg", "conda-meta"].some((marker) =>
      existsSync(join(resolveHere({ ...machine, start: machine.root }, path), marker)),
    );
  const projectPaths: string[] = [];
  const warnings: TaskWarning[] = [];
  for (const [path, source] of await findProjectPaths(machine, usage)) {
    const obstacle = obstacleTo(path, machine, isIsolated);
    if (obstacle === undefined) projectPaths.push(path);
    warnings.push(
      obstacle === undefined
        ? {
            kind: "project-note",
            message: `${source} names ${path}, so that path leads to /input in the pod.`,
          }
        : {
            kind: "fixed-path",
            message: `${source} names ${path}, ${obstacle}. Use paths relative to the project.`,
          },
    );
  }
  const pythonPath = pythonPathInProject(machine);
  if (pythonPath.length > 0) {
    const folders = pythonPath.map((folder) => join("/input", folder).replaceAll(sep, "/")).join(":");
    warnings.push({
      kind: "project-note",
      message: `Your PYTHONPATH carries over to the pod as ${folders}.`,
    });
  }
  const environments = namedFolders(leftOut, usage).filter(isEnvironment);
  return {
    projectPaths,
    pythonPath,
    environments,
    isEnvironment,
    warnings,
  };
}

/** Says why a pod cannot have the project at a path. */
function obstacleTo(path: string, { spec }: Pick<Machine, "spec">, isIsolated: boolean): string | undefined {
  if (sharedFolderOf(path, spec.sharedFolders))
    return "which is in a shared folder, so the task gets the workstation's files there, read-only";
  if (!/^~?\//.test(path) || POD_PATH.test(path) || spec.mounts?.some((mount) => isWithinFolder(path, mount)))
    return "which cannot lead to the project in a pod";
  return isIsolated || path.startsWith("~")
    ? undefined
    : "so on this light market, the task reads and writes your own files instead of its copies";
}

/** Returns the spellings of the project's path that a task contains, each with the first place that has it. */
async function findProjectPaths(machine: Machine, usage: Usage): Promise<Map<string, string>> {
  const { root, home, inputs, spec, setup } = machine;
  const found = new Map<string, string>();
  if (inputs.files.length === 0) return found;
  const realRoot = await realpath(root).catch(() => root);
  const inHome =
    isWithin(root, home) && root !== home ? relative(home, root).replaceAll(sep, "/") : undefined;
  // These may have characters at which ABSOLUTE_PATH ends, such as spaces or the backslashes of Windows.
  const known = [
    ...[root, realRoot].flatMap((path) => [path, path.replaceAll(sep, "/")]),
    ...(inHome === undefined ? [] : [`~/${inHome}`]),
  ];
  const realPaths = new Map<string, string | undefined>();
  /** Finds the project in a path that reaches it through a symlink, or in another letter case. */
  const spellingIn = async (path: string): Promise<string | undefined> => {
    for (const { index } of `${path}/`.matchAll(/(?<!^~?)\//g)) {
      const start = path.slice(0, index);
      if (!realPaths.has(start) && realPaths.size < MAX_LOOKUPS)
        realPaths.set(start, await realpath(resolveHere(machine, start)).catch(() => undefined));
      const real = realPaths.get(start);
      if (real === undefined || real === realRoot) return real && start;
    }
    return undefined;
  };
  const search = async (source: string, written: string): Promise<void> => {
    const text = written.replace(/"?\$(HOME|\{HOME\})"?(?=\/)/g, "~").replace(/\\([ /\\])/g, "$1");
    const spellings = known.filter((path) => containsPath(text, path));
    for (const path of new Set(text.match(ABSOLUTE_PATH)))
      if (!POD_PATH.test(path) && !path.includes("/..")) spellings.push((await spellingIn(path)) ?? "/");
    for (const path of spellings)
      if (!found.has(path) && found.size < MAX_SPELLINGS && isWorthLinking(path)) found.set(path, source);
  };
  for (const { path, text } of usage.sources) await search(path, text);
  await search("The setup", setup);
  for (const [name, value] of Object.entries(spec.env)) await search(name, value);
  const files = textFilesOf(machine, usage);
  for (let at = 0; at < files.length; at += READ_BATCH) {
    const batch = files.slice(at, at + READ_BATCH).map(async (file) => ({
      path: file.path,
      bytes: await file.read(0, Math.min(file.size, MAX_TEXT_BYTES)),
    }));
    for (const { path, bytes } of await Promise.all(batch))
      await search(path, new TextDecoder().decode(bytes));
  }
  return found;
}

/** A pod has the project at /input and /workspace anyway. */
const isWorthLinking = (path: string): boolean =>
  path.length <= MAX_PATH_LENGTH && !/^\/(input|workspace)?$|\p{Cc}/u.test(path);

function containsPath(text: string, path: string): boolean {
  for (let at = text.indexOf(path); at >= 0; at = text.indexOf(path, at + 1))
    if (!NAME_CHARACTER.test(text.charAt(at - 1)) && !NAME_CHARACTER.test(text.charAt(at + path.length)))
      return true;
  return false;
}

/** Returns the uploaded files that may hold paths: first those that the code names, and then those nearest to the root. */
function textFilesOf({ inputs }: Machine, { sources }: Usage): SourceFile[] {
  const words = wordsIn(sources);
  const read = new Set(sources.map(({ path }) => path));
  const byRank: SourceFile[][] = [];
  for (const file of inputs.files) {
    if (!TEXT_FILE.test(file.path) || read.has(file.path)) continue;
    const rank = words.has(baseNameOf(file.path)) ? 0 : file.path.split("/").length;
    const equals = byRank[rank] ?? [];
    if (equals.length < MAX_TEXT_FILES) equals.push(file);
    byRank[rank] = equals;
  }
  return byRank.flat().slice(0, MAX_TEXT_FILES);
}

const wordsIn = (sources: Usage["sources"]): Set<string> =>
  new Set(sources.flatMap(({ text }) => text.match(/[\w.-]+/g) ?? []));

/** Returns the excluded paths of which the code may use a `bin` folder, also if it computes the path. */
function namedFolders(leftOut: readonly string[], { sources }: Usage): string[] {
  const words = wordsIn(
    sources.filter(({ text }) => /[/"'](bin|Scripts)[/"']+ ?[,/]? ?["']?(?!env\b|(ba)?sh\b)\w/.test(text)),
  );
  return leftOut.filter((path) => words.has(baseNameOf(path)));
}

/** Returns the entries of PYTHONPATH that have uploaded files, relative to the root. A task's own PYTHONPATH replaces them. */
function pythonPathInProject(machine: Machine): string[] {
  const { env, root, inputs, spec } = machine;
  if (!env.PYTHONPATH || Object.hasOwn(spec.env, "PYTHONPATH")) return [];
  const folders = env.PYTHONPATH.split(delimiter).map((entry) =>
    projectPathOf(root, resolveHere(machine, entry)),
  );
  return [...new Set(folders)].filter(
    (folder): folder is string =>
      folder !== undefined &&
      !/[:\p{Cc}]/u.test(folder) &&
      inputs.files.some(({ path }) => isWithinFolder(path, folder) && /\.(py|so|zip|whl|egg)$/.test(path)),
  );
}

/** Returns a path relative to the project's root, or undefined if it lies outside, even after symlinks. */
function projectPathOf(root: string, path: string): string | undefined {
  const real = (one: string): string => (existsSync(one) ? realpathSync(one) : resolve(one));
  const [from, to] = isWithin(path, root) ? [root, path] : [real(root), real(path)];
  return isWithin(to, from) ? relative(from, to).replaceAll(sep, "/") : undefined;
}
