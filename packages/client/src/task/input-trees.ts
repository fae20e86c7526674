import {
  FolderTree,
  type SealPieces,
  type SourceFolder,
  type TaskFile,
  type TaskKey,
  type TreeOptions,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { projectOf } from "../data/volumes/project.ts";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";

/** Platform-specific hooks for encrypting inputs. */
export interface InputEncryptionOptions {
  /** Returns a cache of the chunks of unchanged files. Without it, every file is read. */
  readonly memoOf?: ((key: TaskKey) => TreeOptions["memo"]) | undefined;
  /** Returns the function that encrypts the inputs. By default, encryption runs on the current thread. */
  readonly sealer?: ((key: TaskKey) => SealPieces) | undefined;
}

/** Creates the Merkle trees in which inputs are uploaded, for the task itself and for its project's cache. Reads no files. */
export function createInputTrees(
  from: InputEncryptionOptions & {
    readonly key: SpendingKey;
    readonly salt: Hex;
    readonly inputs?: SourceFolder | undefined;
    readonly project?: string | undefined;
  },
  shared: Pick<TaskFile, "cache" | "volumes">,
) {
  const { key, inputs: folder, project: name } = from;
  const taskKey = taskKeyOf(key, from.salt);
  const hasInputs = folder !== undefined && Object.values(folder).some((entries) => entries?.length > 0);
  const isSteady = hasInputs && name !== undefined;
  const treeOf = (files: SourceFolder, own: TaskKey, options: TreeOptions) =>
    new FolderTree(own, files, from.sealer?.(own), options);
  const cachedTreeOf = hasInputs
    ? (own: TaskKey) => treeOf(folder, own, { isSteady, memo: from.memoOf?.(own) })
    : undefined;
  return {
    inputs: hasInputs ? treeOf(folder, taskKey, { isSteady }) : undefined,
    project: name === undefined ? undefined : projectOf(name, shared, key, cachedTreeOf),
  };
}
