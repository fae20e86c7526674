import {
  type FolderTree,
  formatBytes,
  formatMiB,
  invalidFieldError,
  isRemote,
  listBytesOf,
  MANY_ENTRIES,
  MAX_TREE_ENTRIES,
  MAX_TREE_PATH_BYTES,
  type RemoteInput,
  type TaskFile,
  type TaskSpec,
  utf8Length,
} from "@dekuper/protocol";
import { sharesOf } from "./inputs/split.ts";
import { splitWorkerCount } from "./sources/shares.ts";

const formatCount = (count: number): string => count.toLocaleString("en");

/**
 * Returns the spec fields for inputs that are split among workers or have very many files. Throws `TASK_FILE_INVALID` if
 * the inputs exceed the limits in docs/reference/projects.md.
 */
export function inputSizesOf(
  inputs: FolderTree | undefined,
  file: Pick<TaskFile, "inputs" | "workers" | "providers">,
  memoryMiB: number,
): Pick<TaskSpec, "shareBytes" | "inputFiles"> {
  if (inputs === undefined) return {};
  const { files, links = [], folders = [] } = inputs.folder;
  const shares = sharesOf(files).length;
  const isSplit = file.inputs?.some(
    ({ from, split }) => split && (!isRemote(from) || from.startsWith("git+")),
  );
  const workers = shares > 0 || isSplit ? splitWorkerCount(file) : 1;
  if (Math.max(1, shares) !== workers)
    throw invalidFieldError(
      "inputs",
      `files with a \`rank\` for ${shares} workers`,
      `some for each of the ${workers}`,
    );
  const entries = files.length + links.length + folders.length;
  if (entries > MAX_TREE_ENTRIES)
    throw invalidFieldError(
      "inputs",
      `${formatCount(entries)} files`,
      `at most ${formatCount(MAX_TREE_ENTRIES)}; pack them into archives`,
    );
  let pathBytes = links.reduce((sum, { target }) => sum + utf8Length(target), 0);
  for (const some of [files, links, folders]) for (const { path } of some) pathBytes += utf8Length(path);
  if (pathBytes > MAX_TREE_PATH_BYTES)
    throw invalidFieldError(
      "inputs",
      `paths of ${formatBytes(pathBytes)} in all`,
      `at most ${formatBytes(MAX_TREE_PATH_BYTES)}; shorten them`,
    );
  const neededGiB = Math.ceil(listBytesOf(entries, pathBytes) / 2 ** 30);
  if (entries > MANY_ENTRIES && memoryMiB < neededGiB * 1024)
    throw invalidFieldError(
      "resources.memory",
      formatMiB(memoryMiB),
      `at least ${neededGiB}Gi for the list of ${formatCount(entries)} input files`,
    );
  return {
    ...(inputs.shareRoom > 0 && { shareBytes: inputs.shareRoom }),
    ...(entries > MANY_ENTRIES && { inputFiles: entries }),
  };
}

/**
 * Returns how many bytes of the remote inputs a worker gets, as far as that is known. If some are split, `shareBytes` is
 * their part of it. `known` has the size of each input at one worker.
 */
export function downloadSizesOf(
  file: Pick<TaskFile, "workers" | "providers">,
  inputs: readonly RemoteInput[] = [],
  known: readonly (number | undefined)[] = [],
): { readonly bytes: number; readonly shareBytes: number | undefined } {
  let bytes = 0;
  let shareBytes: number | undefined;
  for (const [at, { to, split, privateBytes = 0 }] of inputs.entries()) {
    const size = known[at] ?? Math.ceil(privateBytes / (split ?? 1));
    bytes += size;
    if (split === undefined) continue;
    if (split !== splitWorkerCount(file))
      throw invalidFieldError("workers", `${splitWorkerCount(file)}`, `${split}, among which ${to} is split`);
    shareBytes = (shareBytes ?? 0) + size;
  }
  return { bytes, shareBytes };
}
