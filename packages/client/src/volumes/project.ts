import {
  DekuperError,
  type FolderTree,
  type TaskFile,
  type TaskKey,
  type TaskSpec,
  type TreePart,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { type SpendingKey, taskKeyOf } from "../account/keys.ts";
import type { Signer } from "../account/signer.ts";
import { openTree } from "../data/saved-tree.ts";
import type { FoundOffer } from "../order/offer.ts";
import type { Links } from "../peer/links.ts";
import type { RunStore } from "../runs/run.ts";
import { readableRuns } from "../runs/run-record.ts";
import { foldersOf, inputsOfProject, type LeaseVolumes, volumeKeyOf } from "./keys.ts";
import { listVolumes, type Volume, type VolumeSearch } from "./list.ts";

/** What a task shares with the other runs of its project. */
export interface Project {
  readonly name: string;
  /** True if nodes may keep the inputs and the caches. */
  readonly isCached: boolean;
  /** The named volumes, in the order of the spec's mounts. `newest`: see `locateVolumes`. */
  readonly named: readonly {
    readonly name: string;
    readonly newest?: Volume | undefined;
    /** @internal Opens `newest`, if that belongs to another key of the account. */
    readonly owner?: Pick<VolumeSearch, "key"> & { readonly links: Pick<Links, "get"> };
  }[];
  /** Nodes that may have a newer copy, but did not answer. */
  readonly silent?: readonly Address[] | undefined;
  /** Returns the ids that the task's volumes have at a node. */
  idsAt(node: Address): Hex[];
  /** Returns the inputs as sealed for a node that keeps them, and their volume's id. */
  inputsAt(node: Address): { readonly id: Hex; readonly tree: FolderTree } | undefined;
}

/** `treeOf` seals the task's inputs, if it has any. */
export function projectOf(
  name: string,
  { cache = true, volumes = {} }: Pick<TaskFile, "cache" | "volumes">,
  key: SpendingKey,
  treeOf: ((key: TaskKey) => FolderTree) | undefined,
): Project {
  const named = Object.keys(volumes).map((name) => ({ name }));
  const trees = new Map<Address, FolderTree>();
  return {
    ...{ name, named, isCached: cache },
    idsAt: (node) =>
      foldersOf({ project: name, named, isCached: cache }).map((one) => volumeKeyOf(key, node, one).salt),
    inputsAt: (node) => {
      if (treeOf === undefined) return undefined;
      const own = volumeKeyOf(key, node, inputsOfProject(name));
      const tree = trees.get(node) ?? treeOf(own);
      trees.set(node, tree);
      return { id: own.salt, tree };
    },
  };
}

/** Returns the volumes that a task uses at the node of an offer. Undefined: none. */
export function volumesAt(
  project: Project | undefined,
  { node, volumeSeconds }: Pick<FoundOffer, "node" | "volumeSeconds">,
): LeaseVolumes | undefined {
  if (project === undefined) return undefined;
  const isCached = project.isCached && volumeSeconds !== undefined;
  const named = project.named.map(({ name, newest }) => ({
    name,
    ...(newest?.root &&
      (newest.node !== node || newest.owner !== undefined) && {
        from: { root: newest.root, id: newest.id, ...(newest.owner && { owner: newest.owner }) },
      }),
  }));
  return isCached || named.length > 0 ? { project: project.name, isCached, named } : undefined;
}

/** Returns the parts of a volume that lies at another node. Reads only its list of files. */
export async function partsOfVolume(
  links: Pick<Links, "get">,
  key: SpendingKey,
  { node, id, root }: Volume,
  signal?: AbortSignal,
): Promise<readonly TreePart[]> {
  if (root === undefined) return [];
  return (await openTree(taskKeyOf(key, id), root, (name) => links.get(node, name, signal), node)).parts;
}

/**
 * Finds the newest copy of each named volume of a task. Throws `INPUT_MISSING` if the node that had one last is silent, so
 * that no run goes on from an old copy, and `TASK_FILE_INVALID` if they do not fit into the task's storage.
 */
export async function locateVolumes<
  Task extends { readonly spec: TaskSpec; readonly project?: Project | undefined },
>(
  task: Task,
  search: Omit<VolumeSearch, "only" | "otherKeys"> & {
    readonly runs?: Pick<RunStore, "all"> | undefined;
    /** @internal */
    readonly otherKeys?: readonly Signer[] | undefined;
  },
): Promise<Task> {
  const { project, spec } = task;
  if (project === undefined || project.named.length === 0) return task;
  const only = project.named.map(({ name }) => ({ project: project.name, kind: "named" as const, name }));
  const [{ volumes, silent }, records] = await Promise.all([
    listVolumes({ ...search, only }),
    search.runs ? readableRuns(search.runs) : [],
  ]);
  const leases = records
    .flatMap(({ leases }) => leases)
    .sort((one, other) => other.orderBefore - one.orderBefore);
  const named = only.map(({ name }) => {
    const last = leases.find(
      ({ volumes }) => volumes?.project === project.name && volumes.named.some((one) => one.name === name),
    );
    if (last !== undefined && silent.includes(last.node))
      throw new DekuperError(
        "INPUT_MISSING",
        `volumes: ${name} was last at ${last.provider}, which does not answer.`,
        {
          details: { field: "volumes", node: last.node },
          hint: "Try again later. To begin with an empty volume, give it another name.",
          retryable: true,
        },
      );
    const newest = volumes.find((volume) => volume.name === name);
    const owner = search.otherKeys?.find(({ key }) => key.account.address === newest?.owner);
    return { name, newest, ...(owner && { owner }) };
  });
  const mib = Math.ceil(
    named.reduce((sum, { newest }) => sum + (newest?.bytes ?? 0), spec.inputBytes) / 2 ** 20,
  );
  if (mib > spec.resources.storageMiB)
    throw new DekuperError(
      "TASK_FILE_INVALID",
      `resources.storage: got ${spec.resources.storageMiB}Mi, expected at least ${mib}Mi for the inputs and the volumes.`,
      { details: { field: "resources.storage" } },
    );
  return { ...task, project: { ...project, named, silent } };
}
