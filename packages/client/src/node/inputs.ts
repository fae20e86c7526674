import { realpath } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import type { LabFolders, SharedLink } from "@dekuper/project/paths";
import type { TaskWarning } from "@dekuper/protocol";
import { isRemote, type SourceFolder, type TaskFile } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { InputSummary } from "../model/input-facts.ts";
import { ignoredInputFindings } from "../task/ignored-inputs.ts";
import { placeholdersFor, withEmptyFolders } from "../task/inputs/empty-folders.ts";
import { type LocalInput, layOutInputs } from "../task/inputs/layout.ts";
import { lfsPointersError } from "../task/inputs/lfs.ts";
import { assignFilesToRanks, sharesOf } from "../task/inputs/split.ts";
import { detectPathUsage, fileNamesInCommand } from "../task/inputs/uses.ts";
import { type WalkContext, type WalkResult, walk } from "../task/inputs/walk.ts";
import type { PreparedTask } from "../task/task.ts";
import { withholdPrivateFiles } from "../task/withheld-inputs.ts";
import { resultFoldersAround } from "./folder-state.ts";
import { localFileSystem, requireHeapSpace } from "./inputs/disk.ts";
import { folderRulesOf, type RulesContext } from "./inputs/folder-rules.ts";
import { gitMetadataOf } from "./inputs/git-metadata.ts";
import { hasTrackedFiles, ignoredMatchesOf } from "./inputs/git-rules.ts";
import { ignoredFilesOf, listExcludedPaths } from "./inputs/left-out.ts";
import { namedPathOf, resolveInputPaths } from "./inputs/named.ts";
import { foreignEntriesOf, type OtherRoles, otherRolesOf } from "./inputs/other-roles.ts";
import { SharedLinks } from "./inputs/shared-links.ts";
import { remoteInputPathOf, sourceOf } from "./sources/table.ts";

/** A task's inputs, and the files that are excluded from the upload. */
export interface FoundInputs extends SourceFolder, Pick<InputSummary, "leftOut" | "commits"> {
  /** Warnings to show the user before the order is placed. */
  readonly warnings?: readonly TaskWarning[];
  /** @internal The tokens in the files. */
  readonly tokens?: readonly string[];
  /** @internal */
  readonly resultFolders?: PreparedTask["resultFolders"];
}

/** The entries of one local input. */
export interface WalkedInput extends WalkResult, Pick<LocalInput, "split"> {
  /** The absolute path or pattern as it was written, before any symlink is followed. */
  readonly named: string;
}

/** The inputs on this machine. `finish` adds those that must be checked out first, which may use the user's logins. */
export interface LocalInputs {
  readonly walked: readonly WalkedInput[];
  /** The symlinks into a lab's shared folders, whose targets are not uploaded. */
  readonly sharedLinks?: readonly SharedLink[] | undefined;
  finish(): Promise<FoundInputs>;
}

type InputContext = WalkContext & RulesContext;

const LFS_PULL_HINT =
  "Install git-lfs and run `git lfs install && git lfs pull` in their repository or submodule, or name them in .dekuperignore.";

/**
 * Collects a task's input files, with their modes, modification times and symlinks. Each input appears both at its path
 * relative to `folder` and under its base name, unless `to` gives another path. A symlink that points outside its input is
 * replaced by its target.
 *
 * Folders are uploaded without the matches of ignore files, files with keys or tokens, version control data, virtual
 * environments, earlier results and the task file (`own`). Folders that git ignores arrive empty, unless they are named.
 * @throws `PATH_INVALID`, or `INPUT_MISSING` for a missing input or a Git LFS pointer
 */
export async function readInputs(
  file: TaskFile,
  folder: string,
  own?: string,
  signal?: AbortSignal,
): Promise<FoundInputs> {
  return (await walkLocalInputs(file, folder, own, signal)).finish();
}

const real = (path: string): Promise<string> => realpath(path).catch(() => resolve(path));

/** Does the part of `readInputs` that needs no login. It contacts only the workstations of `lab`. */
export async function walkLocalInputs(
  file: TaskFile,
  folder: string,
  own?: string,
  signal?: AbortSignal,
  lab?: LabFolders,
): Promise<LocalInputs> {
  const warnings: TaskWarning[] = [];
  const others = await otherRolesOf(file, folder, own);
  const project = await real(folder);
  const local = [];
  for (const input of (file.inputs ?? []).filter(({ from }) => !isRemote(from)))
    local.push({ input, roots: await resolveInputPaths(input, folder, project) });
  const projects = local.flatMap(({ roots }) => roots).filter(({ kind }) => kind === "project");
  const context: InputContext = {
    fs: localFileSystem,
    project,
    withheld: others?.withheld,
    taskFile: own === undefined ? undefined : join(await real(dirname(own)), basename(own)),
    tool: file.translated?.tool,
    command: fileNamesInCommand(file),
    warn: (warning) => {
      if (!warnings.some(({ message }) => message === warning.message)) warnings.push(warning);
    },
    rulesAt: (root, kind, isLinked) => folderRulesOf(root, kind, isLinked, context),
    isNamedAgain: (path) => projects.some(({ root }) => isWithin(path, root)),
    keepsLink: async (absolute, path) => (await shared?.takesLink(absolute, path)) === true,
    onProgress: requireHeapSpace,
    signal,
  };
  const shared: SharedLinks | undefined = lab && new SharedLinks(lab, context.project, context.warn);
  const inputs: WalkedInput[] = [];
  for (const { input, roots } of local) {
    const written = { named: namedPathOf(input.from, folder), split: input.split ? input : undefined };
    const matches = roots.flatMap(({ kind, root }) =>
      kind === "pattern" && !context.isNamedAgain(root) ? root : [],
    );
    const ignored = matches.length > 1 ? await ignoredMatchesOf(matches, context) : undefined;
    for (const root of roots)
      if (ignored?.has(root.root)) {
        const leftOut = [{ path: root.own ?? root.place, absolute: root.root }];
        inputs.push({ ...root, entries: [], leftOut, pointers: [], ...written });
      } else if (input.split || !(await shared?.takesInput(written.named, root)))
        inputs.push({ ...(await walk(root, context)), ...written });
  }
  const pointers = new Set(inputs.flatMap(({ pointers }) => pointers));
  if (pointers.size > 0) throw lfsPointersError([...pointers], LFS_PULL_HINT);
  if (context.tool === undefined) for (const input of inputs) await checkPartlyIgnored(input, context);
  return {
    walked: inputs,
    sharedLinks: shared?.links,
    finish: () => finishInputs(file, [...inputs], context, warnings, others),
  };
}

async function finishInputs(
  file: TaskFile,
  found: (WalkResult & Pick<LocalInput, "split">)[],
  context: InputContext,
  warnings: readonly TaskWarning[],
  others: OtherRoles | undefined,
): Promise<FoundInputs> {
  const { signal } = context;
  const commits: string[] = [];
  const remote: string[] = [];
  for (const input of (file.inputs ?? []).filter(({ from }) => isRemote(from))) {
    const source = sourceOf(input.from);
    if (source === undefined || "pin" in source) {
      remote.push(remoteInputPathOf(input));
      continue;
    }
    const { folder, name, address, commit } = await source.checkOut(input.from, signal);
    const walked = await walk({ root: folder, place: input.to || name, kind: "repository" }, context);
    found.push({ ...walked, split: input.split ? input : undefined });
    commits.push(`${address}@${commit}`);
  }
  const named = new Set(found.flatMap(({ kind, root }) => (kind === "path" ? root : [])));
  const foreign = others && foreignEntriesOf(found, others);
  const { inputs, withheld, tokens, ...screened } = await withholdPrivateFiles(file, found, named, foreign);
  const empty = await placeholdersFor(
    localFileSystem,
    inputs.flatMap(({ leftOut }) => leftOut),
  );
  const sent = layOutInputs(
    inputs,
    remote,
    await detectPathUsage(file, inputs),
    assignFilesToRanks(file, inputs),
  );
  const layout = withEmptyFolders(sent, empty, remote);
  const missed = await ignoredInputFindings(file, layout, remote, ignoredFilesOf(inputs));
  const metadata = await gitMetadataOf(file, inputs, layout, signal);
  const resultFolders = await resultFoldersAround(await Promise.all(inputs.map(({ root }) => real(root))));
  return {
    ...layout,
    ...(resultFolders.length > 0 && { resultFolders }),
    ...(metadata && { metadata }),
    ...(tokens.length > 0 && { tokens }),
    leftOut: [...new Set([...withheld, ...(await listExcludedPaths(inputs))])],
    commits,
    warnings: [...warnings, ...screened.warnings, ...missed, ...layout.warnings],
  };
}

/** Summarises the inputs for a plan. Returns undefined if the task has none. */
export function summariseInputs({ files, leftOut, commits }: FoundInputs): InputSummary | undefined {
  if (files.length + leftOut.length === 0) return undefined;
  const largest = files.reduce((most, file) => (most && most.size >= file.size ? most : file), files[0]);
  const shares = sharesOf(files);
  return {
    files: files.length,
    bytes: files.reduce((sum, { size }) => sum + size, 0),
    largest: largest && { path: largest.path, size: largest.size },
    leftOut,
    commits,
    ...(shares.length > 0 && { shares }),
  };
}

/**
 * Stops a launch that would get only part of a folder that git does not track. It may be a data set, of which a rule
 * such as `*.png` happens to match some files.
 */
async function checkPartlyIgnored(
  { kind, root, own, place, leftOut }: WalkResult,
  context: InputContext,
): Promise<void> {
  const [first, ...rest] = leftOut.filter(
    ({ path, isIgnored, isFolder }) => isIgnored && !isFolder && !basename(path).startsWith("."),
  );
  if (kind === "project" || first === undefined || (await hasTrackedFiles(root, context))) return;
  const more = rest.length > 0 ? ` and ${rest.length} more` : "";
  context.warn({
    kind: "input-withheld",
    message: `Only part of ${own ?? place} is uploaded, because git ignores ${first.path}${more}. To upload a file, write !NAME in .dekuperignore. To exclude it, write NAME.`,
  });
}
