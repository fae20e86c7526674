import { type Digest, isDekuperError, type LeaseRef, type UnnamedPart } from "@dekuper/protocol";
import type { Address } from "viem";
import { historyFromSurvey, surveyVolumes, type VolumeSearch } from "../../data/volumes/list.ts";
import { namedVolumesOf, type Project, unreachableVolumeError } from "../../data/volumes/project.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { type LeaseVolumes, volumeFoldersOf, volumeKeyOf } from "../../model/volume-keys.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Signer } from "../../transport/signer.ts";
import { type SendOptions, uploadChunks } from "./chunks.ts";
import { inputChunksForLease, sendTask } from "./inputs.ts";
import { reuseChunks, seedVolume } from "./volume-base.ts";

export interface ProjectUploadContext {
  readonly market: VolumeSearch["market"];
  readonly links: Pick<PeerConnections, "ask" | "put" | "get">;
  readonly key: SpendingKey;
  readonly otherKeys?: readonly Signer[] | undefined;
  readonly node: Address;
  readonly lease: LeaseRef;
  readonly task: Pick<PreparedTask, "spec" | "sealedSpec" | "inputs" | "borrowed" | "project">;
  readonly volumes: LeaseVolumes;
  /** True if the pods already received their volumes and caches for an earlier run. */
  readonly isRerun?: boolean;
}

/** How many times to look a volume up if other runs keep superseding its snapshots. */
const MAX_LOOKUP_ATTEMPTS = 4;

/**
 * Like `sendTask`, but for a node that stores volumes: only missing data is sent. Returns the volumes with their initial
 * state.
 */
export async function sendProject(
  sending: ProjectUploadContext,
  options: SendOptions = {},
): Promise<LeaseVolumes> {
  const { links, key, node, lease, task, volumes, isRerun } = sending;
  const { signal } = options;
  const own = volumes.isCached ? task.project?.inputsAt(node) : undefined;
  const contents = inputChunksForLease(own?.tree, task.spec, lease.index);
  const there = own ? await reuseInputs({ ...sending, id: own.id, signal }, contents) : new Set<Digest>();
  const changed = contents.filter(({ knownName }) => knownName === undefined || !there.has(knownName));
  const rest = { ...task, inputs: own ? undefined : task.inputs };
  await sendTask(links, node, lease, rest, { ...options, more: changed });
  if (own !== undefined) {
    const { ends } = await own.tree.sealed(signal);
    await uploadChunks(links, node, lease, ends, { signal });
    await reuseInputs({ ...sending, id: own.id, signal }, [
      ...changed,
      ...ends.map(({ name }) => ({ knownName: name })),
    ]);
  }
  // The node loads these caches into the pods before the order.
  const caches = isRerun ? [] : volumeFoldersOf(volumes).filter(({ kind }) => kind === "cache");
  await Promise.all(
    caches.map((one) => links.ask(node, "reuse", { ...lease, id: volumeKeyOf(key, node, one).salt }, signal)),
  );
  if (!task.project?.named.length) return volumes;
  for (let look = 1; ; look++) {
    try {
      return { ...volumes, named: await sendNamedVolumes(sending, task.project, options) };
    } catch (error) {
      if (look === MAX_LOOKUP_ATTEMPTS || !isDekuperError(error, "BLOB_NOT_FOUND")) throw error;
    }
  }
}

/** Calls `reuseChunks` for the chunks whose digests are known, grouped by the workers that need them. */
async function reuseInputs(
  reusing: Parameters<typeof reuseChunks>[0],
  parts: readonly Pick<UnnamedPart, "knownName" | "rank">[],
): Promise<Set<Digest>> {
  const there = new Set<Digest>();
  for (const [rank, share] of Map.groupBy(parts, (part) => part.rank)) {
    const names = [...new Set(share.flatMap(({ knownName }) => knownName ?? []))];
    for (const name of await reuseChunks({ ...reusing, rank }, names)) there.add(name);
  }
  return there;
}

/**
 * Looks the volumes up again just before sending, because a run that is being replaced or moved may have saved since
 * planning.
 */
async function sendNamedVolumes(
  sending: ProjectUploadContext,
  project: Project,
  options: SendOptions,
): Promise<LeaseVolumes["named"]> {
  const { key, node } = sending;
  const only = namedVolumesOf(project);
  const unasked = project.silent?.filter((silent) => silent !== node);
  const survey = await surveyVolumes({ ...sending, only, unasked, signal: options.signal });
  const named: LeaseVolumes["named"][number][] = [];
  for (const [at, volume] of only.entries()) {
    const { holders = [], missed } = project.named[at] ?? {};
    const gone = holders.find((holder) => survey.silent.includes(holder));
    if (gone !== undefined) throw unreachableVolumeError(volume.name, { node: gone, provider: gone });
    const history = historyFromSurvey(survey, volume);
    const id = volumeKeyOf(key, node, volume).salt;
    const start = await seedVolume({ ...sending, ...options, id }, history);
    const { savedAt } = history.sides[0] ?? {};
    const savedBy = history.sides.map(({ taskId }) => taskId);
    named.push({
      name: volume.name,
      ...start,
      ...(savedAt && { savedAt }),
      ...(savedBy.length > 0 && { savedBy }),
      ...(missed && { missed }),
    });
  }
  return named;
}
