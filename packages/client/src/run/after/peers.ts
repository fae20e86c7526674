/**
 * Lays out the files of a group's members for a task that follows them all.
 *
 * A path that only one member has written stays where it is, so the jobs of an array fill one tree, as on a shared disk.
 * Where several have written a path, no version wins: each goes below a folder with its member's name.
 */

import { parentsOf } from "@dekuper/project/files";
import type { TreeIndex } from "@dekuper/protocol";
import { PRIVATE_TREE_PREFIX } from "@dekuper/protocol";
import { entriesOf, type SavedEntry } from "../../data/saved-tree.ts";
import { isDeletion, isLeaf, podPathOf, type Relocations } from "./merge.ts";

export interface Peer {
  readonly name: string;
  /** By rank. */
  readonly indexes: readonly (TreeIndex | undefined)[];
}

export interface PeerLayout {
  readonly relocations: Relocations;
  /** The paths that several members have written. */
  readonly contested: readonly string[];
  /** Where the first version of the first of them is. */
  readonly example: string | undefined;
}

/** Which members have a path. */
class Owners {
  readonly #byPath = new Map<string, Set<Peer>>();

  add(path: string, peer: Peer): void {
    this.#byPath.set(path, (this.#byPath.get(path) ?? new Set<Peer>()).add(peer));
  }

  has(path: string): boolean {
    return this.#byPath.has(path);
  }

  hasOther(path: string, peer: Peer): boolean {
    const owners = this.#byPath.get(path);
    return owners !== undefined && owners.size > Number(owners.has(peer));
  }
}

export function layOutPeers(peers: readonly Peer[]): PeerLayout {
  const entriesBy = ({ indexes }: Peer): SavedEntry[] =>
    indexes
      .flatMap((index) => (index ? entriesOf(index) : []))
      .filter((entry) => !(entry.work && `${entry.path}/`.startsWith(PRIVATE_TREE_PREFIX)));
  const [leaves, folders] = [new Owners(), new Owners()];
  for (const peer of peers)
    for (const entry of entriesBy(peer).filter((one) => !isDeletion(one))) {
      (isLeaf(entry) ? leaves : folders).add(podPathOf(entry), peer);
      for (const parent of parentsOf(podPathOf(entry))) folders.add(parent, peer);
    }
  const relocations = new Map<SavedEntry, string | undefined>();
  const examples = new Map<string, string>();
  const names = new Set<string>();
  for (const peer of peers) {
    let folder = peer.name;
    const isTaken = (path: string): boolean => leaves.has(path) || folders.has(path);
    while (names.has(folder) || isTaken(folder) || isTaken(`/output/${folder}`)) folder += "_";
    names.add(folder);
    for (const entry of entriesBy(peer)) {
      const path = podPathOf(entry);
      const isBlocked = [path, ...parentsOf(path)].some((one) => leaves.hasOther(one, peer));
      const collides = isBlocked || ((isLeaf(entry) || isDeletion(entry)) && folders.hasOther(path, peer));
      // All members run the same setup, so any version of its files will do.
      if (!collides || "bySetup" in entry) continue;
      // One member's deletion must not remove what another has written.
      const place = isDeletion(entry) ? undefined : `${folder}/${entry.path}`;
      relocations.set(entry, place);
      if (place !== undefined && isLeaf(entry) && !examples.has(path))
        examples.set(path, podPathOf({ path: place, work: entry.work }));
    }
  }
  const contested = [...examples.keys()].sort();
  return { relocations, contested, example: examples.get(contested[0] ?? "") };
}
