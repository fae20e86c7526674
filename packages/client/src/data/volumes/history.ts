/**
 * Finds the heads of a named volume: the snapshots from which no other snapshot descends, like branch tips in Git.
 * Snapshots are ordered by ancestry, because each provider has its own clock. A snapshot is trusted only if the chain
 * shows that its run had a lease on that node. No file trees are read here; see docs/internals/data.md for the design.
 */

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

/** Where a volume is stored. `owner` is set if the volume belongs to another of the account's keys. */
export interface VolumeLocation {
  readonly node: Address;
  readonly id: Hex;
  readonly owner?: Address | undefined;
}

/** The snapshots of a volume on one node, as returned by the `saves` request. */
export interface Replica extends VolumeLocation {
  readonly replica: string;
  readonly lines: number;
  readonly saves: readonly KeptSave[];
}

export type VolumeSnapshot = KeptSave & Descent & VolumeLocation;

/** One of the account's orders. */
export type AccountOrder = Pick<RunSummary, "taskId" | "orderedAt"> & {
  readonly leases: readonly Pick<LeaseSummary, "node" | "state" | "endedAt">[];
};

export interface VolumeHistory {
  /** The heads, newest first: the snapshots with no descendants. The volume's content is their merge. */
  readonly sides: readonly VolumeSnapshot[];
  /** All known snapshots, newest first. */
  readonly saves: readonly VolumeSnapshot[];
  /** The ancestry to record for a run that starts from the merged heads. */
  readonly parents: Lineage;
}

/** A snapshot with the start and end times of its lease. `age` counts back from the account's newest order, which is 0. */
interface DatedSnapshot {
  readonly save: VolumeSnapshot;
  readonly age: number;
  readonly orderedAt: number;
  readonly endedAt: number;
}

/** `runs` must be the account's orders, newest first, read before the nodes were queried. */
export function historyOf(replicas: readonly Replica[], runs: readonly AccountOrder[]): VolumeHistory {
  const ages = new Map(runs.map(({ taskId }, age) => [taskId, age]));
  const seen: Lineage[] = [];
  const dated = replicas.flatMap(({ saves, lines, ...place }) => {
    const saved = saves.filter(({ number }) => number > 0);
    const known = saved.flatMap((save): DatedSnapshot[] => {
      const age = ages.get(save.taskId) ?? -1;
      const { orderedAt = 0, leases = [] } = runs[age] ?? {};
      const lease = leases.find(({ node }) => node === place.node);
      const endedAt = lease?.endedAt ?? Number.POSITIVE_INFINITY;
      return lease === undefined ? [] : [{ save: { ...save, ...place }, age, orderedAt, endedAt }];
    });
    const open = saves.filter(({ isOpen }) => isOpen).map(({ line, number }) => [line, number]);
    // A snapshot whose order is not on the chain yet is not merged, so the new run must not list it as an ancestor.
    if (known.length === saved.length)
      seen.push({
        [place.replica]: {
          lines,
          counts: Object.fromEntries(open),
          over: ordersFinishedUntil(place.node, runs),
        },
      });
    return known;
  });
  dated.sort((one, other) => other.save.savedAt - one.save.savedAt || one.age - other.age);
  const believed = dated.filter((old) => !dated.some((later) => hasSeenFinalStateOf(later, old)));
  const rest = believed
    .filter((old) => !believed.some((later) => supersedesByTime(later, old)))
    .map((later) => {
      const replaced = believed
        .filter((old) => supersedesByTime(later, old))
        .map(({ save }) => lineageOf(save));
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

/** Returns a time such that every order placed with the node until then has finished. */
function ordersFinishedUntil(node: Address, runs: readonly AccountOrder[]): number {
  let over = 0;
  for (const { orderedAt, leases } of runs.toReversed()) {
    const { state } = leases.find((lease) => lease.node === node) ?? {};
    if (state === "completed" || state === "left") over = orderedAt;
    else if (state !== undefined) return Math.min(over, orderedAt - 1);
  }
  return over;
}

/**
 * Checks whether a snapshot's run had queried the node of `old` after the lease of `old` ended. If so, `old` is ignored,
 * which stops a node from adding snapshots after its lease.
 */
function hasSeenFinalStateOf({ save, endedAt }: DatedSnapshot, old: DatedSnapshot): boolean {
  const isThere = (replica: string) => replica.startsWith(replicaOfVolume(old.save.id, ""));
  return (
    save.id !== old.save.id &&
    old.orderedAt < endedAt &&
    Object.entries(save.parents).some(([replica, { over = 0 }]) => isThere(replica) && old.orderedAt <= over)
  );
}

/**
 * Infers ancestry for releases up to 0.2.0, which record no parents. Their runs start from whatever other nodes saved
 * before the order.
 */
function supersedesByTime({ save, age, orderedAt }: DatedSnapshot, old: DatedSnapshot): boolean {
  const savedAt = Math.min(old.save.savedAt, old.endedAt);
  return save.isBlind === true && save.id !== old.save.id && age < old.age && savedAt <= orderedAt;
}
