/**
 * Stops a launch whose code would miss a file that git ignores. A script may do without it in silence, as one that loads its
 * pretrained weights only if they exist. The file is not uploaded unasked, because people also ignore what is private.
 *
 * What the task writes itself is no input, so the leftovers of a local run stop nothing.
 */

import { commandOf } from "@dekuper/project/command";
import { baseNameOf, folderOf, joinPaths, normalizePath, parentsOf } from "@dekuper/project/files";
import {
  findPathUsage,
  isWithinFolder,
  type PathUsage,
  type PathUse,
  readUsageWithTargets,
  resolveInPod,
  startFolderOf,
} from "@dekuper/project/paths";
import { isKeyPath } from "@dekuper/project/secrets";
import {
  aboutPath,
  decodeText,
  msg,
  type SourceFolder,
  setting,
  type TaskFile,
  type TaskWarning,
  taskWarning,
} from "@dekuper/protocol";
import ignore from "ignore";
import { TOOL_FOLDER_NAME } from "./inputs/empty-folders.ts";

/** What only git's rules exclude from a task's inputs. */
export interface IgnoredFiles {
  /** The topmost of the excluded paths under /input. */
  readonly paths: readonly string[];
  /** Tells what the user has at one of these paths, or below it. An empty folder is nothing. */
  kindAt(path: string): Promise<"file" | "folder" | undefined>;
}

/** Folders that hold results, unless the code names something inside. */
const RESULT_FOLDER =
  /^(?:\w+[_-])?(?:logs?|out(?:put)?s?|results?|runs?|mlruns|checkpoints?|ckpts?|cache|te?mp|saved?)$/i;
/** What a training saves under a name that a library computes. */
const OWN_SAVE =
  /^(?:last|latest|best|checkpoint|ckpt|epoch|step|final)(?![a-z])|[_-](?:last|latest|best)\./i;
const MAX_FINDINGS = 5;
const MAX_LOOKUPS = 2_000;

/** `remote` has the paths of the inputs that the provider downloads. */
export async function ignoredInputFindings(
  file: TaskFile,
  inputs: SourceFolder,
  remote: readonly string[],
  ignored: IgnoredFiles,
): Promise<TaskWarning[]> {
  const isCandidate = (path: string): boolean =>
    !TOOL_FOLDER_NAME.test(baseNameOf(path)) && !isKeyPath(path, false);
  const tops = new Set(ignored.paths.filter(isCandidate));
  if (tops.size === 0) return [];
  const command = commandOf(file)?.text ?? "";
  const { sources } = await readUsageWithTargets(command, inputs);
  const variables = Array.isArray(file.env)
    ? file.env
    : Object.entries(file.env ?? {}).map((one) => one.join("="));
  const usage = findPathUsage([
    ...sources,
    { path: "The setup", text: [file.setup ?? []].flat().join("\n") },
    { path: "A variable", text: variables.filter((one) => /^\w+=[\w./-]+$/.test(one)).join("\n") },
  ]);
  const start = startFolderOf(command);
  const byName = Map.groupBy(tops, baseNameOf);
  const placesOf = ({ path, source, isTail }: PathUse): string[] => {
    const nearby = [start, folderOf(source), ""].map((folder) => normalizePath(joinPaths(folder, path)));
    // A rule such as `*.bin` excludes single files, whose folder the code may compute.
    const namesakes = isTail && path.includes(".") ? (byName.get(baseNameOf(path)) ?? []) : [];
    return [...new Set([...nearby, ...namesakes.filter((one) => `/${one}`.endsWith(`/${path}`))])];
  };

  const isOwnOutput = outputTestOf(usage, placesOf);
  const supplied = [...remote, ...Object.values(file.volumes ?? {}).map((path) => resolveInPod(path))];
  const sent = [...inputs.files, ...(inputs.links ?? [])].map(({ path }) => path);
  const isSupplied = (path: string): boolean =>
    [...supplied, ...(inputs.links ?? []).map((link) => link.path)].some((one) =>
      isWithinFolder(path, one),
    ) || [...supplied, ...sent].some((one) => isWithinFolder(one, path));

  const readers = new Map<string, string>();
  for (const use of usage.uses.filter(({ isWritten }) => !isWritten))
    for (const path of placesOf(use))
      if (!readers.has(path) && [...parentsOf(path), path].some((one) => tops.has(one)))
        readers.set(path, use.source);
  const isExcluded = await ownExclusionsOf(inputs);
  const missing: string[] = [];
  for (const path of [...readers.keys()].slice(0, MAX_LOOKUPS)) {
    const kind = await ignored.kindAt(path);
    if (isExcluded(kind === "folder" ? `${path}/` : path)) continue;
    if (kind && !isKeyPath(path, kind === "folder") && !isOwnOutput(path, kind) && !isSupplied(path))
      missing.push(path);
  }
  // The most exact path is the least to upload.
  return missing
    .filter((path) => !missing.some((other) => other.startsWith(`${path}/`)))
    .slice(0, MAX_FINDINGS)
    .map((path) => {
      const input = setting("inputs", `${path} to \`inputs\`.`, [path]);
      const fact = `${readers.get(path)} names ${path}, but git ignores it, so it is not uploaded.`;
      return aboutPath(
        path,
        taskWarning(
          "input-withheld",
          msg`${fact} If the run does not need it, list it in .dekuperignore. To upload it, add ${input}`,
        ),
      );
    });
}

/** Returns a test of whether the task makes a file or folder by itself. */
function outputTestOf({ uses, savesModel }: PathUsage, placesOf: (use: PathUse) => string[]) {
  const outputs = uses.filter(({ isWritten }) => isWritten);
  const written = new Set(outputs.flatMap(placesOf));
  const writtenNames = new Set(outputs.flatMap(({ path, isTail }) => (isTail ? baseNameOf(path) : [])));
  const loaded = new Set(uses.filter(({ isLoaded }) => isLoaded).flatMap(placesOf));
  return (path: string, kind: "file" | "folder"): boolean => {
    const name = baseNameOf(path);
    const isOwnSave = savesModel && OWN_SAVE.test(name) && parentsOf(path).some((one) => written.has(one));
    if (written.has(path) || isOwnSave) return true;
    if (kind === "file") return writtenNames.has(name);
    const hasOutputs = [...written].some((one) => isWithinFolder(one, path));
    return !loaded.has(path) && (hasOutputs || RESULT_FOLDER.test(name));
  };
}

/** The walk does not enter an ignored folder, so it has not seen what .dekuperignore says about the paths inside. */
async function ownExclusionsOf({ files }: SourceFolder): Promise<(path: string) => boolean> {
  const list = files.find(({ path }) => path === ".dekuperignore");
  const rules = ignore({ ignorecase: false, allowRelativePaths: true });
  if (list !== undefined) rules.add(decodeText(await list.read(0, list.size)));
  return (path) => rules.ignores(path);
}
