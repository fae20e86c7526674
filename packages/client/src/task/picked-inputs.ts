import {
  baseNameOf,
  below,
  joinPaths,
  normalizePath,
  type ProjectFiles,
  parentsOf,
  projectFromFileList,
  type ResolvedPath,
} from "@dekuper/project/files";
import { isKeyPath } from "@dekuper/project/secrets";
import { DekuperError, isRemote, msg, subject, type TaskFile } from "@dekuper/protocol";
import ignore, { type Ignore } from "ignore";
import { blobFile } from "../data/sources.ts";
import { type IgnoredFiles, ignoredInputFindings } from "./ignored-inputs.ts";
import { withEmptyFolders } from "./inputs/empty-folders.ts";
import { type InputLayout, type LocalInput, layOutInputs } from "./inputs/layout.ts";
import type { PickedFile } from "./inputs/picked-folder.ts";
import { assignFilesToRanks } from "./inputs/split.ts";
import { detectPathUsage, fileNamesInCommand } from "./inputs/uses.ts";
import type { TaskFileInput } from "./sources/source.ts";
import { withholdPrivateFiles } from "./withheld-inputs.ts";

/** Wraps files picked in a browser as the `ProjectFiles` that `inferTask` takes. */
export function pickedProject(files: readonly PickedFile[]): ProjectFiles {
  const listed = projectFromFileList(
    files.filter(({ path }) => !path.endsWith("/")),
    async ({ blob }, most) => new Uint8Array(await blob.slice(0, most).arrayBuffer()),
  );
  const locate = async (typed: string, folder: string): Promise<ResolvedPath> => {
    const path = normalizePath(joinPaths(folder, typed));
    if (/^[/~]/.test(typed) || /^\.\.(\/|$)/.test(path))
      return { path: undefined, exists: false, isIgnored: false };
    const file = files.find((one) => one.path === path);
    const exists = file !== undefined || (await listed.list(path)).length > 0;
    return { path, exists, isIgnored: file?.isIgnored === true };
  };
  return { ...listed, locate };
}

const createGlobMatcher = (): Ignore => ignore({ ignorecase: false, allowRelativePaths: true });

/** A browser has not opened the excluded folders, so whatever the code names in one counts as being there. */
const ignoredAmong = (leftOut: readonly string[]): IgnoredFiles => ({
  paths: leftOut.map(normalizePath),
  kindAt: async (path) => (leftOut.includes(path) || baseNameOf(path).includes(".") ? "file" : "folder"),
});

/**
 * Lays out the picked files that a task file lists as inputs. `remote` holds the destination paths of its other inputs, and
 * `leftOut` those that were excluded from the picked folder.
 */
export async function layOutPicked(
  file: TaskFile,
  picked: readonly PickedFile[],
  remote: readonly string[],
  leftOut: readonly string[] = [],
): Promise<InputLayout> {
  const files = picked.filter(({ path }) => !path.endsWith("/"));
  // Browsers do not expose file modes, so shell scripts and files named in the command are made executable.
  const started = fileNamesInCommand({ command: [file.setup ?? [], file.command ?? []].flat() });
  const sourceOf = ({ path, blob }: PickedFile) => ({
    ...blobFile(path, blob),
    ...((path.endsWith(".sh") || started.has(baseNameOf(path))) && { mode: 0o755 }),
  });
  const envFiles = file.envFile?.map(normalizePath) ?? [];
  const inputOf = (root: string, place: string, written: TaskFileInput): LocalInput => ({
    place,
    split: written.split ? written : undefined,
    own: written.to === undefined && root !== "" ? root : undefined,
    entries: files
      .filter(({ path }) => root === "" || path === root || path.startsWith(`${root}/`))
      .filter(
        ({ path, isIgnored }) =>
          path === normalizePath(written.from) ||
          !(isIgnored || isKeyPath(path, false) || envFiles.includes(path)),
      )
      .map((one) => ({
        kind: "file",
        path: normalizePath(one.path.slice(root.length)),
        source: one.path,
        file: sourceOf(one),
      })),
  });
  const paths = new Set(["", ...files.flatMap(({ path }) => [...parentsOf(path), path])]);
  const local = (file.inputs ?? []).filter(({ from }) => !isRemote(from));
  const found = local.flatMap((input) => {
    const { from, to } = input;
    const root = normalizePath(from);
    const isFile = files.some(({ path }) => path === root);
    if (paths.has(root)) return inputOf(root, (isFile ? to || undefined : to) ?? baseNameOf(root), input);
    const pattern = createGlobMatcher().add(`/${root}`);
    const fits = (path: string): boolean => path !== "" && pattern.ignores(path);
    const matches = [...paths].filter((path) => fits(path) && !parentsOf(path).some(fits));
    if (matches.length === 0) throw notPickedError("inputs", from);
    return matches.sort().map((match) => inputOf(match, below(to ?? "", baseNameOf(match)), input));
  });
  const named = new Set(local.map(({ from }) => normalizePath(from)));
  const { inputs, tokens, warnings } = await withholdPrivateFiles(file, found, named);
  const empty = local
    .filter(({ from }) => normalizePath(from) === "")
    .flatMap(({ to = "" }) =>
      picked.flatMap(({ path }) => (path.endsWith("/") ? below(to, path.slice(0, -1)) : [])),
    );
  const layout = withEmptyFolders(
    layOutInputs(inputs, remote, await detectPathUsage(file, inputs), assignFilesToRanks(file, inputs)),
    empty,
    remote,
  );
  const missed = await ignoredInputFindings(file, layout, remote, ignoredAmong(named.has("") ? leftOut : []));
  return {
    ...layout,
    ...(tokens.length > 0 && { tokens }),
    warnings: [...warnings, ...missed, ...layout.warnings],
  };
}

export const notPickedError = (field: string, from: string): DekuperError =>
  new DekuperError(
    "INPUT_MISSING",
    msg`${subject(field)}${from} is not among the files that you have added.`,
    {
      details: { field, from },
      hint: "Add it, or remove it from the task.",
    },
  );
