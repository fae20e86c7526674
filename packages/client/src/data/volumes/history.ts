/** Decides which saves of a named volume are the newest, from what the nodes list and the chain shows. It reads no tree. */
import {
  type Descent,
  fittedLineage,
  joinLineages,
  type KeptSave,
  type Lineage,
  lineageOf,
  newestSaves,
  replicaOfVolume,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { LeaseSummary, RunSummary } from "../../chain/runs.ts";

/** Where a volume lies. `owner`: the account's other key, if it is that one's. */
export interface VolumePlace {
  readonly node: Address;
  readonly id: Hex;
  readonly owner?: Address | undefined;
}

/** What one node knows of a volume: see the channel `saves`. */
export interface Replica extends VolumePlace {
  readonly replica: string;
  readonly lines: number;
  readonly saves: readonly KeptSave[];
}

export type Save = KeptSave & Descent & VolumePlace;

/** An order of the account. */
export type Ordered = Pick<RunSummary, "taskId" | "orderedAt"> & {
  readonly leases: readonly Pick<LeaseSummary, "node" | "state" | "endedAt">[];
};

export interface History {
  /** The saves from which no other comes, the last first. The volume is their merge. */
  readonly sides: readonly Save[];
  /** All that are listed, in the same order. */
  readonly saves: readonly Save[];
  /** What a run has seen that begins with the merge. */
  readonly parents: Lineage;
}

/** A save, and the times of its lease. `age`: 0 for the account's last order. */
interface Dated {
  readonly save: Save;
  readonly age: number;
  readonly orderedAt: number;
  readonly endedAt: number;
}

/** Describes the one tree that a node up to 0.2.0 has of a volume. */
export function releasedReplica(
  place: VolumePlace,
  { root, bytes, taskId, savedAt }: Pick<KeptSave, "root" | "bytes" | "taskId" | "savedAt">,
): Replica {
  const replica = replicaOfVolume(place.id);
  const parents = { [replica]: { lines: savedAt - 1, counts: {} } };
  const save = { root, bytes, taskId, savedAt, line: savedAt, number: 1, parents, isBlind: true };
  return { ...place, replica, lines: savedAt, saves: [save] };
}

/** `runs`: the account's orders, the last first, as they were before the nodes were asked. */
export function historyOf(replicas: readonly Replica[], runs: readonly Ordered[]): History {
  const ages = new Map(runs.map(({ taskId }, age) => [taskId, age]));
  const seen: Lineage[] = [];
  const dated = replicas.flatMap(({ saves, lines, ...place }) => {
    const saved = saves.filter(({ number }) => number > 0);
    const known = saved.flatMap((save): Dated[] => {
      const age = ages.get(save.taskId) ?? -1;
      const { orderedAt = 0, leases = [] } = runs[age] ?? {};
      const lease = leases.find(({ node }) => node === place.node);
      const endedAt = lease?.endedAt ?? Number.POSITIVE_INFINITY;
      return lease === undefined ? [] : [{ save: { ...save, ...place }, age, orderedAt, endedAt }];
    });
    const open = saves.filter(({ isOpen }) => isOpen).map(({ line, number }) => [line, number]);
    // A save whose order the chain does not show yet is not merged, so the run must not claim it.
    if (known.length === saved.length)
      seen.push({
        [place.replica]: { lines, counts: Object.fromEntries(open), over: overAt(place.node, runs) },
      });
    return known;
  });
  dated.sort((one, other) => other.save.savedAt - one.save.savedAt || one.age - other.age);
  const believed = dated.filter((old) => !dated.some((later) => knowsAllOf(later, old)));
  const rest = believed
    .filter((old) => !believed.some((later) => replaces(later, old)))
    .map((later) => {
      const replaced = believed.filter((old) => replaces(later, old)).map(({ save }) => lineageOf(save));
      return { ...later.save, parents: joinLineages([later.save.parents, ...replaced]) };
    });
  const newest = newestSaves(rest);
  const sides = newest.length > 0 ? newest : rest;
  return {
    sides,
    saves: dated.map(({ save }) => save),
    parents: fittedLineage(joinLineages([...sides.map(lineageOf), ...seen])),
  };
}

/** Returns the time up to which all orders at a node are over. */
function overAt(node: Address, runs: readonly Ordered[]): number {
  let over = 0;
  for (const { orderedAt, leases } of runs.toReversed()) {
    const { state } = leases.find((lease) => lease.node === node) ?? {};
    if (state === "completed" || state === "left") over = orderedAt;
    else if (state !== undefined) return Math.min(over, orderedAt - 1);
  }
  return over;
}

/** Tells whether a save's run had seen the other's node after that one's lease. So a node cannot add saves once it is not hired any more. */
function knowsAllOf({ save, endedAt }: Dated, old: Dated): boolean {
  const isThere = (replica: string) => replica.startsWith(replicaOfVolume(old.save.id, ""));
  return (
    save.id !== old.save.id &&
    old.orderedAt < endedAt &&
    Object.entries(save.parents).some(([replica, { over = 0 }]) => isThere(replica) && old.orderedAt <= over)
  );
}

/** Releases up to 0.2.0 record no parents. Their runs began with what other nodes had saved before the order. */
function replaces({ save, age, orderedAt }: Dated, old: Dated): boolean {
  const savedAt = Math.min(old.save.savedAt, old.endedAt);
  return save.isBlind === true && save.id !== old.save.id && age < old.age && savedAt <= orderedAt;
}
