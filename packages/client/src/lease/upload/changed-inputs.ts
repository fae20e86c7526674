import type { Digest, FolderTree, SourceFile, TaskSpec } from "@dekuper/protocol";
import { hasFirstFormatSaves } from "../../model/older-formats/save-format.ts";
import type { InputDigests, KnownRun } from "../../model/run.ts";
import { packedAsFirstRelease } from "../../task/older-formats/first-release.ts";
import type { PreparedTask } from "../../task/task.ts";

/** Limits on the input digests in a run's record: the number of files, and the bytes that are reread to hash them. */
const MAX_FILES = 2_000;
const MAX_BYTES = 64 * 2 ** 20;
/** Recorded digests are truncated to this length. They only detect edits, and are not a security measure. */
const DIGEST_LENGTH = 18;

export const truncateDigest = (digest: Digest): string => digest.slice(0, DIGEST_LENGTH);

/** Returns the digests of an encrypted tree's files. For a large tree, only the least deeply nested files are included. */
export async function inputDigestsOf(inputs: FolderTree): Promise<InputDigests> {
  const byDepth = Map.groupBy(inputs.files, ({ path }) => path.split("/").length);
  const nearest = [...byDepth].sort(([one], [other]) => one - other).flatMap(([, files]) => files);
  const digests: [string, string][] = [];
  let bytes = 0;
  for (const file of nearest.slice(0, MAX_FILES)) {
    if (!inputs.hasOwnParts(file)) bytes += file.size;
    if (bytes > MAX_BYTES) break;
    digests.push([file.path, truncateDigest(await inputs.digestOf(file))]);
  }
  return { digests, isComplete: digests.length === inputs.files.length };
}

/**
 * Returns the paths of inputs that were added or changed since an earlier run. If the run's record has no digest for a
 * file, it counts as changed if it was modified after `orderedAt` (Unix milliseconds).
 */
export async function changedInputs(
  task: PreparedTask,
  earlier: KnownRun,
  orderedAt: number,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  const { spec, inputs } = task;
  const changed = changedRemoteInputs(spec, earlier.spec);
  if (inputs === undefined) return changed;
  for (const tree of hasFirstFormatSaves(earlier) ? [inputs, packedAsFirstRelease(inputs)] : [inputs])
    if ((await tree.sealed(signal)).content === earlier.inputs?.content) return changed;
  const isChanged = inputComparer(inputs, earlier, orderedAt);
  for (const file of inputs.files) if (await isChanged(file)) changed.push(file.path);
  return changed;
}

/** Returns a function that tells whether one file counts among the `changedInputs`. */
export function inputComparer(
  inputs: FolderTree,
  earlier: Pick<KnownRun, "spec" | "inputs">,
  orderedAt: number,
): (file: SourceFile) => Promise<boolean> {
  const hadNone = earlier.spec !== undefined && earlier.inputs === undefined;
  const { digests = [], isComplete = hadNone } = earlier.inputs?.files ?? {};
  const known = new Map(digests);
  return async (file) => {
    const digest = known.get(file.path);
    return digest === undefined
      ? isComplete || file.mtime > orderedAt
      : digest !== truncateDigest(await inputs.digestOf(file));
  };
}

/** Returns the paths of the inputs that nodes fetch, and that an earlier task had in another version or not at all. */
export function changedRemoteInputs(spec: TaskSpec, earlier: TaskSpec | undefined): string[] {
  const before = earlier && remoteInputVersions(earlier);
  return [...remoteInputVersions(spec)].flatMap(([to, from]) =>
    before && before.get(to) !== from ? to : [],
  );
}

/** Returns the versions of the inputs that nodes fetch, by their path below /input. */
function remoteInputVersions({ remoteInputs = [], runInputs = [] }: TaskSpec): Map<string, string> {
  return new Map([
    ...remoteInputs.map(({ to, from }) => [to, from] as const),
    ...runInputs.map(({ to, tree }) => [to, tree] as const),
  ]);
}
