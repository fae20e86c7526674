import {
  DekuperError,
  type FolderTree,
  msg,
  protocolMismatch,
  subject,
  type TaskFile,
  type TaskKey,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { SpendingKey } from "../../model/keys.ts";
import type { FoundOffer } from "../../model/offer.ts";
import type { OrderedLease, RunStore } from "../../model/run.ts";
import { isStorageAutoSized, type SizedTask, withStorageFor } from "../../model/sizing.ts";
import { readableRuns } from "../../model/stored-run.ts";
import {
  inputsVolumeOf,
  type LeaseVolumes,
  projectOfVolumes,
  type VolumeName,
  volumeFoldersOf,
  volumeKeyOf,
} from "../../model/volume-keys.ts";
import type { Signer } from "../../transport/signer.ts";
import {
  historyFromSurvey,
  surveyVolumes,
  type Volume,
  type VolumeSearch,
  volumesFromSurvey,
} from "./list.ts";

/** The caches and volumes that a task shares with the other runs of its project. */
export interface Project {
  readonly name: string;
  /** True if nodes may keep the inputs and the caches. */
  readonly isCached: boolean;
  /** The named volumes, in the order of the spec's mounts. `locateVolumes` fills in `newest`. */
  readonly named: readonly {
    readonly name: string;
    readonly newest?: Volume | undefined;
    /** @internal The nodes with the volume's latest data, which must respond before a run can start. */
    readonly holders?: readonly Address[];
    /** @internal The orders whose snapshots make up the volume's content. */
    readonly savedBy?: readonly Hex[];
    /** @internal The provider that last had the volume, if that provider was lost. */
    readonly missed?: string;
    /** @internal Unix time of a snapshot that this machine knows of, if no node has it or a later one. */
    readonly lostSaveAt?: number;
  }[];
  /** Nodes that may have a newer copy, but did not answer. */
  readonly silent?: readonly Address[] | undefined;
  /** Returns the ids that the task's volumes have at a node. */
  idsAt(node: Address): Hex[];
  /** Returns the inputs, encrypted for caching on the given node, and the id of the volume that caches them. */
  inputsAt(node: Address): { readonly id: Hex; readonly tree: FolderTree } | undefined;
}

/** What tells where a run has left its volumes. */
export type VolumeLease = Pick<
  OrderedLease,
  "taskId" | "index" | "node" | "provider" | "orderBefore" | "volumes"
>;

/** The runs from which a machine knows where its volumes were last saved. */
export interface VolumeRuns extends Pick<RunStore, "all"> {
  /** @internal Returns the leases of deleted runs, whose volumes outlive them. */
  deleted?(): Promise<readonly VolumeLease[]>;
}

/** `treeOf` encrypts the task's inputs, and is undefined if there are none. */
export function projectOf(
  name: string,
  { cache = true, volumes = {} }: Pick<TaskFile, "cache" | "volumes">,
  key: SpendingKey,
  treeOf: ((key: TaskKey) => FolderTree) | undefined,
): Project {
  const named = Object.keys(volumes).map((name) => ({ name }));
  const trees = new Map<Address, FolderTree>();
  return {
    name,
    named,
    isCached: cache,
    idsAt: (node) =>
      volumeFoldersOf({ project: name, named, isCached: cache }).map(
        (one) => volumeKeyOf(key, node, one).salt,
      ),
    inputsAt: (node) => {
      if (treeOf === undefined) return undefined;
      const own = volumeKeyOf(key, node, inputsVolumeOf(name));
      const tree = trees.get(node) ?? treeOf(own);
      trees.set(node, tree);
      return { id: own.salt, tree };
    },
  };
}

export const namedVolumesOf = ({ name: project, named }: Pick<Project, "name" | "named">): VolumeName[] =>
  named.map(({ name }) => ({ project: projectOfVolumes(project), kind: "named", name }));

/** Returns the volumes that a task would use on an offer's node, if any. `sendProject` adds their initial contents. */
export function volumesForOffer(
  project: Project | undefined,
  { volumeSeconds }: Pick<FoundOffer, "volumeSeconds">,
): LeaseVolumes | undefined {
  if (project === undefined) return undefined;
  const isCached = project.isCached && volumeSeconds !== undefined;
  const named = project.named.map(({ name }) => ({ name }));
  return isCached || named.length > 0 ? { project: project.name, isCached, named } : undefined;
}

/** Returns the encrypted size of a volume's initial contents, in bytes. */
export const volumeBytesOf = (newest: Volume | undefined): number => (newest?.merge ?? newest)?.bytes ?? 0;

export const unreachableVolumeError = (
  name: string,
  { node, provider }: Pick<OrderedLease, "node" | "provider">,
) =>
  new DekuperError(
    "INPUT_MISSING",
    msg`${subject("volumes")}${name} was last at ${provider}, which does not answer.`,
    {
      details: { field: "volumes", node },
      hint: "Try again later. To begin with an empty volume, give it another name.",
      retryable: true,
    },
  );

function mismatchedVolumeError(
  name: string,
  { node, provider }: VolumeLease,
  protocol: number,
): DekuperError {
  const { code, message, hint, details } = protocolMismatch("node", protocol);
  return new DekuperError(code, msg`${subject("volumes")}${name} was last at ${provider}. ${message}`, {
    details: { ...details, field: "volumes", node },
    hint: `${hint} To begin with an empty volume, give it another name.`,
  });
}

/**
 * Finds the newest state of each of a task's named volumes. Throws `INPUT_MISSING` if the node that last had a volume does
 * not respond, or `VERSION_UNSUPPORTED` if it has another protocol number, unless its lease was abandoned. Throws
 * `TASK_FILE_INVALID` if the volumes do not fit in the task's storage.
 */
export async function locateVolumes<Task extends SizedTask & { readonly project?: Project | undefined }>(
  task: Task,
  search: Omit<VolumeSearch, "only" | "otherKeys"> & {
    readonly runs?: VolumeRuns | undefined;
    /** @internal */
    readonly otherKeys?: readonly Signer[] | undefined;
    /** @internal A node that the run is abandoning, regardless of the state of its lease. */
    readonly lost?: Address | undefined;
  },
): Promise<Task> {
  const { project, spec } = task;
  if (project === undefined || project.named.length === 0) return task;
  const only = namedVolumesOf(project);
  const [survey, records, deleted = []] = await Promise.all([
    surveyVolumes({ ...search, only }),
    search.runs ? readableRuns(search.runs) : [],
    search.runs?.deleted?.(),
  ]);
  const { silent, runs } = survey;
  const volumes = await volumesFromSurvey(search, survey);
  const leases = [...records.flatMap(({ leases }) => leases), ...deleted].sort(
    (one, other) => other.orderBefore - one.orderBefore,
  );
  const named = only.map((wanted) => {
    const { name } = wanted;
    const { sides, saves } = historyFromSurvey(survey, wanted);
    const savedBy = sides.map(({ taskId }) => taskId);
    const current = volumes.filter((volume) => volume.name === name && !volume.isOutdated);
    const found = { name, newest: current[0], savedBy, holders: current.map(({ node }) => node) };
    const last = leases.find(
      ({ volumes }) =>
        volumes &&
        projectOfVolumes(volumes.project) === wanted.project &&
        volumes.named.some((one) => one.name === name),
    );
    if (last === undefined) return found;
    const { state } = runs.find(({ taskId }) => taskId === last.taskId)?.leases[last.index] ?? {};
    const isGivenUp = last.node === search.lost || state === "stopped" || state === "left";
    const {
      savedAt = 0,
      lastSavedAt = 0,
      isRemoved,
    } = last.volumes?.named.find((one) => one.name === name) ?? {};
    const knownAt = isRemoved ? 0 : Math.max(savedAt, lastSavedAt);
    const lost = knownAt > (saves[0]?.savedAt ?? 0) && { lostSaveAt: knownAt };
    if (!silent.includes(last.node)) return { ...found, ...lost, holders: [...found.holders, last.node] };
    if (isGivenUp) return { ...found, missed: last.provider };
    const protocol = survey.protocols.get(last.node);
    throw protocol === undefined
      ? unreachableVolumeError(name, last)
      : mismatchedVolumeError(name, last, protocol);
  });
  const bytes = named.reduce((sum, { newest }) => sum + volumeBytesOf(newest), 0);
  const mib = Math.ceil((bytes + spec.inputBytes) / 2 ** 20);
  if (mib > spec.resources.storageMiB && !isStorageAutoSized(task))
    throw new DekuperError(
      "TASK_FILE_INVALID",
      msg`${subject("resources.storage")}got ${spec.resources.storageMiB}Mi, expected at least ${mib}Mi for the inputs and the volumes.`,
      { details: { field: "resources.storage" } },
    );
  return { ...withStorageFor(task, bytes, "volumesMiB"), project: { ...project, named, silent } };
}
