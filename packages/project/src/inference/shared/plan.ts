/**
 * Decides which of a lab's shared folders a task gets, and which paths its workstation must have. Both go into the spec, so they
 * also hold after a move, for a replacement, and for a managed run's controller.
 *
 * The paths come from a search of the task's text, which also finds defaults that are never used. So a path is required only as
 * far as some workstation has it together with those before it, and whatever is left over gets a warning.
 */

import {
  MAX_SHARED_PATHS,
  MAX_TASK_FOLDERS,
  type SourceFolder,
  sharedFolderOf,
  shellQuote,
  type TaskFile,
  type TaskSpec,
  type TaskWarning,
  usesSlurm,
} from "@dekuper/protocol";
import { isSecret } from "../../base/is-secret.ts";
import { commandOf } from "../../command/task-command.ts";
import { readUsage } from "../usage.ts";
import type { LabFolders, SharedLink, WorkstationPaths } from "./lab-folders.ts";
import { type Mention, mentionsOutside, mentionsWithin, type TaskText } from "./mentions.ts";

export interface SharedPlan {
  readonly spec: Pick<TaskSpec, "sharedFolders" | "sharedPaths">;
  readonly warnings: readonly TaskWarning[];
}

const MAX_WARNINGS = 4;

/** Returns the lab's folders that a task can get. Its own volumes come first. */
export function sharedFoldersFor({ volumes = {} }: Pick<TaskFile, "volumes">, lab?: LabFolders): string[] {
  const mounts = Object.values(volumes);
  const isFree = (folder: string): boolean =>
    !sharedFolderOf(folder, mounts) && !mounts.some((mount) => sharedFolderOf(mount, [folder]));
  return (lab?.folders ?? []).filter(isFree).slice(0, MAX_TASK_FOLDERS);
}

export async function planSharedFolders(from: {
  readonly file: TaskFile;
  readonly variables: Readonly<Record<string, string>>;
  readonly inputs: SourceFolder | undefined;
  readonly links: readonly SharedLink[];
  readonly lab: LabFolders | undefined;
  /** Tells whether this machine has a path. Such a path gets other advice. */
  readonly existsHere?: ((path: string) => boolean) | undefined;
}): Promise<SharedPlan> {
  const { file, lab, links, existsHere } = from;
  if (lab === undefined) return { spec: {}, warnings: [] };
  const folders = sharedFoldersFor(file, lab);
  const texts = await textsOf(from);
  const linked = links.map(({ path, target }) => ({
    path: target,
    source: `The link ${path}`,
    isDirect: false,
    isOutput: false,
  }));
  const mentions = [...mentionsWithin(folders, texts), ...linked];
  const asked = withEachFolderFirst(mentions, folders).slice(0, MAX_SHARED_PATHS);
  const workstations = asked.length === 0 ? [] : await lab.find([...new Set(asked.map(({ path }) => path))]);
  const { paths, problems } = choosePaths(asked, workstations);
  // An image of the user's own may have any path.
  const isKnownPod = file.image === undefined || !/[/:]/.test(file.image);
  const mounts = Object.values(file.volumes ?? {});
  const nowhere = (isKnownPod ? mentionsOutside([...folders, ...mounts], texts) : []).filter(
    ({ path }) => !existsHere?.(path),
  );
  const messages = [
    ...problems,
    ...nowhere.map(
      ({ source, path }) =>
        `${source} names ${path}, which no workstation shares. ${folders.length > 0 ? `The lab shares ${folders.join(", ")}.` : "Its owner can share a folder with `sudo dekuper node share`."}`,
    ),
  ];
  const more = messages.length - MAX_WARNINGS;
  if (more > 1)
    messages.splice(MAX_WARNINGS, more, `The task names ${more} more paths that it may not find.`);
  return {
    spec: {
      ...(folders.length > 0 && { sharedFolders: folders }),
      ...(paths.length > 0 && { sharedPaths: paths }),
    },
    warnings: messages.map((message) => ({ kind: "shared-path", message: message.replace(/\p{C}/gu, "?") })),
  };
}

/** Returns the task's texts, those first that decide what it reads. */
async function textsOf({
  file,
  variables,
  inputs = { files: [] },
}: Parameters<typeof planSharedFolders>[0]): Promise<TaskText[]> {
  const own = commandOf(file)?.text ?? "";
  const command = usesSlurm(own) ? own : ((file.translated ?? file.inferred)?.commandText ?? own);
  const [typed, ...reached] = (await readUsage(command, inputs)).sources;
  const plain = Object.entries(variables).filter(([name, value]) => !isSecret(name, value));
  return [
    ...(typed ? [{ ...typed, isDirect: true }] : []),
    ...plain.map(([name, value]) => ({ path: name, text: `${name}=${shellQuote(value)}`, isDirect: true })),
    { path: "The setup", text: [file.setup ?? []].flat().join("\n"), isDirect: true },
    ...reached.toSorted(
      (one, other) => Number(one.path.endsWith(".py")) - Number(other.path.endsWith(".py")),
    ),
  ];
}

/** Keeps a long list of files in one folder from crowding out the other folders. */
function withEachFolderFirst(mentions: readonly Mention[], folders: readonly string[]): readonly Mention[] {
  if (mentions.length <= MAX_SHARED_PATHS) return mentions;
  const groups = Map.groupBy(mentions, ({ path }) => sharedFolderOf(path, folders));
  return [...new Set([...[...groups.values()].flatMap((group) => group.slice(0, 1)), ...mentions])];
}

/** Narrows the workstations down path by path, and never to none. */
export function choosePaths(
  mentions: readonly Mention[],
  workstations: readonly WorkstationPaths[],
): { readonly paths: string[]; readonly problems: string[] } {
  const paths = new Set<string>();
  const problems: string[] = [];
  let left = workstations;
  for (const { path, source, isDirect, isOutput } of mentions) {
    const readableAt = ({ found }: WorkstationPaths): string => found.get(path)?.readable ?? "";
    const isSilent = (one: WorkstationPaths): boolean =>
      readableAt(one) === "" && sharedFolderOf(path, one.folders) !== undefined;
    const namesOf = (some: readonly WorkstationPaths[]): string => some.map(({ name }) => name).join(", ");
    const [longest = ""] = left.map(readableAt).sort((one, other) => other.length - one.length);
    const silent = left.filter(isSilent);
    const elsewhere = workstations.filter((one) => readableAt(one) === path);
    const named = `${source} names ${path}`;
    let needed = longest;
    // An option such as `--checkpoint-dir` may also name what the task reads, so an existing path is still required.
    if (isOutput) {
      needed = longest === path ? path : "";
      problems.push(
        `${source} seems to write to ${path}, but shared folders are read-only. Use a folder in the project, or /output.`,
      );
    } else if (longest !== path && silent.length > 0 && (isDirect || longest === "")) {
      needed = isDirect ? path : (sharedFolderOf(path, silent[0]?.folders) ?? path);
      problems.push(
        `${named}, which only ${namesOf(silent)} may have, but that folder is not available now.`,
      );
    } else if (longest !== path && elsewhere.length > 0)
      problems.push(
        `${named}, which only ${namesOf(elsewhere)} has. The task will not find it, because it also names ${[...paths].join(", ")}.`,
      );
    else if (longest !== path && workstations.some(({ found }) => found.get(path)?.isPrivate))
      problems.push(`${named}, which tasks may not read. Ask its owner to make it world-readable.`);
    else if (longest !== path)
      problems.push(
        `${named}, which no workstation has${silent.length > 0 ? `, unless ${namesOf(silent)} does` : ""}. Is it mistyped?`,
      );
    if (needed === "") continue;
    paths.add(needed);
    left = left.filter((one) => readableAt(one) === needed || isSilent(one));
  }
  return { paths: [...paths].sort(), problems };
}
