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

/** How a machine seals inputs. */
export interface Sealing {
  /** Remembers the parts of unchanged files. Default: all are read. */
  readonly memoOf?: ((key: TaskKey) => TreeOptions["memo"]) | undefined;
  /** Seals the inputs. Default: this thread. */
  readonly sealer?: ((key: TaskKey) => SealPieces) | undefined;
}

/** Makes the trees in which a task's files go to nodes: its own, and those of its project. It reads no file. */
export function inputsOf(
  from: Sealing & {
    readonly key: SpendingKey;
    readonly salt: Hex;
    readonly inputs?: SourceFolder | undefined;
    readonly project?: string | undefined;
  },
  shared: Pick<TaskFile, "cache" | "volumes">,
) {
  const { key, inputs: folder, project: name } = from;
  const taskKey = taskKeyOf(key, from.salt);
  const hasInputs = folder !== undefined && Object.values(folder).some((entries) => entries.length > 0);
  const isSteady = hasInputs && name !== undefined;
  const treeOf = (files: SourceFolder, own = taskKey, options: TreeOptions = {}) =>
    new FolderTree(own, files, from.sealer?.(own), options);
  const cachedTreeOf = hasInputs
    ? (own: TaskKey) => treeOf(folder, own, { isSteady, memo: from.memoOf?.(own) })
    : undefined;
  return {
    inputs: hasInputs ? treeOf(folder, taskKey, { isSteady }) : undefined,
    project: name === undefined ? undefined : projectOf(name, shared, key, cachedTreeOf),
    treeOf,
    isSteady,
  };
}
