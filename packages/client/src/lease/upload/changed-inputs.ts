import type { Digest, FolderTree, TaskSpec } from "@dekuper/protocol";
import type { InputDigests, KnownRun } from "../../model/run.ts";
import { taskOfRun } from "../../task/same-work.ts";
import type { PreparedTask } from "../../task/task.ts";

/** Limits of a run's record: number of files, and bytes that are read again for their digests. */
const MAX_FILES = 2_000;
const MAX_BYTES = 64 * 2 ** 20;
/** Length of a digest in the record. It detects edits, and protects nothing. */
const DIGEST_LENGTH = 18;

const shortened = (digest: Digest) => digest.slice(0, DIGEST_LENGTH);

/** Returns the digests of a sealed tree's files. Of a large tree, it takes the files nearest to the top. */
export async function inputDigestsOf(inputs: FolderTree): Promise<InputDigests> {
  const byDepth = Map.groupBy(inputs.files, ({ path }) => path.split("/").length);
  const nearest = [...byDepth].sort(([one], [other]) => one - other).flatMap(([, files]) => files);
  const digests: [string, string][] = [];
  let bytes = 0;
  for (const file of nearest.slice(0, MAX_FILES)) {
    if (!inputs.hasOwnParts(file)) bytes += file.size;
    if (bytes > MAX_BYTES) break;
    digests.push([file.path, shortened(await inputs.digestOf(file))]);
  }
  return { digests, isComplete: digests.length === inputs.files.length };
}

/**
 * Returns the paths of a task's inputs that are new or have changed since an earlier run. A file of which the run's record
 * has no digest counts as changed if its date is after `orderedAt` (Unix milliseconds).
 */
export async function changedInputs(
  task: PreparedTask,
  earlier: KnownRun,
  orderedAt: number,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  const { spec, inputs } = task;
  const before = earlier.spec && fetchedOf(earlier.spec);
  const changed = [...fetchedOf(spec)].flatMap(([to, from]) => (before && before.get(to) !== from ? to : []));
  if (inputs === undefined) return changed;
  const same = earlier.spec && (await taskOfRun({ ...earlier, spec: earlier.spec }, task, signal)).inputs;
  if (same && (await same.sealed(signal)).content === earlier.inputs?.content) return changed;
  const hadNone = earlier.spec !== undefined && earlier.inputs === undefined;
  const { digests = [], isComplete = hadNone } = earlier.inputs?.files ?? {};
  const known = new Map(digests);
  for (const file of inputs.files) {
    const digest = known.get(file.path);
    const isChanged =
      digest === undefined
        ? isComplete || file.mtime > orderedAt
        : digest !== shortened(await inputs.digestOf(file));
    if (isChanged) changed.push(file.path);
  }
  return changed;
}

/** Returns the versions of the inputs that nodes fetch, by their path below /input. */
function fetchedOf({ remoteInputs = [], runInputs = [] }: TaskSpec): Map<string, string> {
  return new Map([
    ...remoteInputs.map(({ to, from }) => [to, from] as const),
    ...runInputs.map(({ to, tree }) => [to, tree] as const),
  ]);
}
