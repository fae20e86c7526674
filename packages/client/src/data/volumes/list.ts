import { type KeptSave, type KeptVolume, mismatchedProtocolOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import type { Market } from "../../chain/market.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { firstOrderOf } from "../../model/run.ts";
import { type VolumeName, volumeKeyOf, volumeNameOf } from "../../model/volume-keys.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { contentChunksOf } from "../saved-tree.ts";
import { conflictsIn, type VolumeConflict } from "./conflicts.ts";
import { type AccountOrder, historyOf, type Replica, type VolumeHistory } from "./history.ts";
import { mergeHeads, type VolumeReaders } from "./sides.ts";

/** One node's copy of a volume. */
export interface Volume extends VolumeName, Omit<KeptVolume, "label" | "replica"> {
  readonly node: Address;
  /** Set if the volume belongs to one of the account's other keys, rather than the key that made the search. */
  readonly owner?: Address | undefined;
  /** True if copies on other nodes supersede this copy of a named volume. */
  readonly isOutdated: boolean;
  /** Set if runs saved concurrently, on any nodes. The next run starts from their merge, whose encrypted size is `bytes`. */
  readonly merge?: { readonly saves: number; readonly bytes: number } | undefined;
  /** Omitted if there are no conflicts. */
  readonly conflicts?: readonly VolumeConflict[] | undefined;
}

export interface FoundVolumes {
  /** Sorted by the run that saved them, newest first, with outdated copies at the end. */
  readonly volumes: readonly Volume[];
  /** Nodes that the account used recently, but that did not respond or have another protocol number. */
  readonly silent: readonly Address[];
}

export interface VolumeSearch {
  readonly market: Pick<Market, "runs">;
  /** Without `get`, merges and conflicts are not reported. */
  readonly links: Pick<PeerConnections, "ask"> & Partial<Pick<PeerConnections, "get">>;
  readonly key: SpendingKey;
  /** @internal The account's other keys, whose volumes are included too. */
  readonly otherKeys?: readonly Pick<VolumeSearch, "links" | "key">[] | undefined;
  /** The volumes to look for. Default: all. */
  readonly only?: readonly VolumeName[] | undefined;
  /** @internal Nodes to treat as unresponsive without querying them. */
  readonly unasked?: readonly Address[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** One node's copy of a volume. `saves` is set only for named volumes. */
interface VolumeCopy {
  readonly volume: Omit<Volume, "isOutdated">;
  readonly saves?: Replica | undefined;
}

/** The copies that the nodes reported, and the account's orders (newest first) as read just before. */
export interface VolumeSurvey extends Pick<FoundVolumes, "silent"> {
  readonly copies: readonly VolumeCopy[];
  readonly runs: readonly AccountOrder[];
  /** The protocol numbers of the `silent` nodes that have another one. */
  readonly protocols: ReadonlyMap<Address, number>;
}

/** The maximum number of nodes to query, starting with those of the newest runs. */
const MAX_NODES = 64;
const MAX_PAGES = 1_000;
const PAGE_TIMEOUT_MS = 15_000;

/**
 * Lists the account's volumes by querying the nodes that it has used. Those nodes are read from the chain, so every
 * machine with the key gets the same list.
 */
export async function listVolumes(search: VolumeSearch): Promise<FoundVolumes> {
  const survey = await surveyVolumes(search);
  return { volumes: await volumesFromSurvey(search, survey), silent: survey.silent };
}

export async function surveyVolumes(search: VolumeSearch): Promise<VolumeSurvey> {
  const found = await Promise.all(
    [search, ...(search.otherKeys ?? [])].map(({ key, links }) =>
      surveyOfKey({ ...search, key, links }, key === search.key ? {} : { owner: key.account.address }),
    ),
  );
  return {
    copies: found.flatMap(({ copies }) => copies),
    runs: found.flatMap(({ runs }) => runs).sort((one, other) => other.orderedAt - one.orderedAt),
    silent: [...new Set(found.flatMap(({ silent }) => silent))],
    protocols: new Map(found.flatMap(({ protocols }) => [...protocols])),
  };
}

export const historyFromSurvey = ({ copies, runs }: VolumeSurvey, name: VolumeName): VolumeHistory =>
  historyOf(
    copies.flatMap(({ volume, saves }) => (saves && isSameVolume(volume, name) ? [saves] : [])),
    runs,
  );

/** Marks outdated copies, merges and conflicts. Reads indexes only for volumes that have several heads or have had a conflict. */
export async function volumesFromSurvey(search: VolumeSearch, survey: VolumeSurvey): Promise<Volume[]> {
  const ageOf = ({ taskId, node }: VolumeCopy["volume"]) =>
    survey.runs.findIndex(
      (run) => firstOrderOf(run) === taskId && run.leases.some((lease) => lease.node === node),
    );
  const known = survey.copies.map(({ volume }) => volume).filter((volume) => ageOf(volume) >= 0);
  const volumes: Volume[] = [];
  const byName = Map.groupBy(known, ({ project, kind, name }) => JSON.stringify([project, kind, name]));
  for (const copies of byName.values()) {
    const [first] = copies;
    const { sides, ...more } =
      first?.kind === "named" ? await mergeStateOf(search, historyFromSurvey(survey, first)) : {};
    for (const copy of copies) {
      const isOutdated = sides?.every(({ id }) => id !== copy.id) ?? false;
      volumes.push({ ...copy, isOutdated, ...(!isOutdated && more) });
    }
  }
  return volumes.sort(
    (one, other) => Number(one.isOutdated) - Number(other.isOutdated) || ageOf(one) - ageOf(other),
  );
}

/** Finds a volume's pending merge and conflicts. Drops heads that add nothing, such as that of a run that only read. */
async function mergeStateOf(
  search: VolumeSearch,
  { sides }: VolumeHistory,
): Promise<Partial<Pick<VolumeHistory, "sides"> & Pick<Volume, "merge" | "conflicts">>> {
  if (search.links.get === undefined || (sides.length < 2 && !sides[0]?.hasConflicts)) return { sides };
  // A volume that cannot be read must still be listed, so that it can be removed.
  const merge = await mergeHeads(search as VolumeReaders, sides).catch(() => search.signal?.throwIfAborted());
  if (!merge) return { sides };
  const { index } = merge.tree();
  const conflicts = conflictsIn(index);
  const bytes = contentChunksOf(index, Promise.reject).reduce((sum, { size }) => sum + size, 0);
  return {
    ...(merge.equals.length > 0 ? { sides: merge.equals } : { sides, merge: { saves: sides.length, bytes } }),
    ...(conflicts.length > 0 && { conflicts }),
  };
}

const isSameVolume = (one: VolumeName, other: VolumeName): boolean =>
  one.project === other.project && one.kind === other.kind && one.name === other.name;

async function surveyOfKey(search: VolumeSearch, owner: Pick<Volume, "owner">): Promise<VolumeSurvey> {
  const runs = await search.market.runs(search.key.account.address);
  const nodes = [...new Set(runs.flatMap(({ leases }) => leases.map(({ node }) => node)))].slice(
    0,
    MAX_NODES,
  );
  const protocols = new Map<Address, number>();
  const ask = (node: Address) =>
    listCopiesAtNode(search, { node, ...owner }).catch((error: unknown) => {
      search.signal?.throwIfAborted();
      const protocol = mismatchedProtocolOf(error);
      if (protocol !== undefined) protocols.set(node, protocol);
      return undefined;
    });
  const answers = await Promise.all(
    nodes.map((node) => (search.unasked?.includes(node) ? undefined : ask(node))),
  );
  return {
    runs,
    copies: answers.flatMap((copies) => copies ?? []),
    silent: nodes.filter((_, at) => answers[at] === undefined),
    protocols,
  };
}

export async function listCopiesAtNode(
  search: VolumeSearch,
  at: Pick<Volume, "node" | "owner">,
): Promise<VolumeCopy[]> {
  const { links, key, only, signal } = search;
  const ids = only?.map((name) => volumeKeyOf(key, at.node, name).salt);
  const found: VolumeCopy[] = [];
  let after: Hex | undefined;
  for (let page = 0; page < MAX_PAGES; page++) {
    const request = { ...(ids && { ids }), ...(after && { after }) };
    const { volumes, hasMore } = await links.ask(
      at.node,
      "volumes",
      request,
      timeoutSignal(PAGE_TIMEOUT_MS, signal),
    );
    for (const { label, replica, ...kept } of volumes) {
      const name = await volumeNameOf(key, at.node, { ...kept, label });
      if (name === undefined) continue;
      const [volume, place] = [
        { ...name, ...kept, ...at },
        { ...at, id: kept.id },
      ];
      if (name.kind !== "named" || replica === undefined) found.push({ volume });
      else
        found.push({
          volume,
          saves: await fetchReplica(search, { ...place, replica }),
        });
    }
    after = volumes.at(-1)?.id;
    if (!hasMore) break;
  }
  return found;
}

/** Lists a replica's snapshots. Pages follow run order and only a later run can supersede a snapshot, so paging misses none. */
async function fetchReplica(
  { links, signal }: VolumeSearch,
  place: Omit<Replica, "lines" | "saves">,
): Promise<Replica> {
  const saves: KeptSave[] = [];
  let lines: number | undefined;
  for (let page = 0; page < MAX_PAGES; page++) {
    const request = { id: place.id, after: saves.at(-1)?.line ?? 0 };
    const answer = await links.ask(place.node, "saves", request, timeoutSignal(PAGE_TIMEOUT_MS, signal));
    saves.push(...answer.saves);
    lines ??= answer.lines;
    if (!answer.hasMore) return { ...place, lines, saves };
  }
  throw new RangeError("The node lists saves without end.");
}

/** Asks the nodes to delete these copies. Throws `WRONG_STATE` if a run is using one. */
export async function removeVolumes(
  links: Pick<PeerConnections, "ask">,
  volumes: readonly Volume[],
  signal?: AbortSignal,
): Promise<void> {
  // Delete the oldest first, so that a failure never leaves an outdated copy as the newest.
  for (const { node, id } of volumes.toReversed()) await links.ask(node, "discard", { ids: [id] }, signal);
}
