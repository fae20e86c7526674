/**
 * The names of pins: the sets of parts that the store keeps. A consumer may read what lies under `saved`. It may not read its own
 * uploads, because it chooses their names, and could name those of other consumers' parts.
 */
import type { Digest, LeaseRef } from "@dekuper/protocol";
import type { Address, Hex } from "viem";

/** A lease and its consumer. */
export type Owned = LeaseRef & { readonly consumer: Address };

const leaseOf = ({ consumer, taskId, index }: Owned): string => `${consumer}/${taskId}-${index}/`;

/** Prefix of all that a consumer may read. */
export const readableBy = (consumer: Address): string => `saved/${consumer}/`;
/** Prefix of what a lease has produced, and of its specs. */
export const savedBy = (lease: Owned): string => `saved/${leaseOf(lease)}`;
/** Prefix of a lease's bundles and trees of one kind. Each has a pin that ends with its name. */
export const savedAs = (lease: Owned, kind: "spec" | "checkpoint" | "output"): string =>
  `${savedBy(lease)}${kind}/`;
/** Prefix of the logs and the bundle of the result of a lease's nth run. */
export const deliveryOf = (lease: Owned, round = 1): string => `${savedBy(lease)}delivery/${round}/`;

/** Prefix of what a lease has been given. */
export const givenTo = (lease: Owned): string => `given/${leaseOf(lease)}`;
/** What its consumer has sent: for one worker, or for all. */
export const uploadsOf = (lease: Owned, rank?: number): string => `${givenTo(lease)}${rank ?? "all"}`;
/** What the node has downloaded for it. */
export const fetchedFor = (lease: Owned): string => `${givenTo(lease)}fetched`;

/** Those of its uploads that stay for the project's next run. */
export const keptInputsOf = (lease: Owned): string => `${givenTo(lease)}kept`;

/** What one of its volumes begins with, until the first save. Its uploads have these parts too. */
export const startOfVolume = (lease: Owned, id: Hex): string => `${givenTo(lease)}volume-${id}`;
/** Prefix of a volume's copies on their way from the pod. */
export const copiesOfVolume = (lease: Owned, id: Hex): string => `${givenTo(lease)}copy-${id.slice(2, 18)}/`;

/** Tells whether a given pin has uploads, which go into the pods as they come. */
export const isUpload = (pin: string): boolean => /\/(all|\d+)$/.test(pin);

/** Returns the only worker that needs the parts of a given pin, or undefined if all do. */
export function rankOf(pin: string): number | undefined {
  const [, rank] = /\/(\d+)$/.exec(pin) ?? [];
  return rank === undefined ? undefined : Number(rank);
}

/** Prefix of all that only saves time, and gives way when the disk is short. */
export const CACHE = "cache/";
export const DOWNLOADS = `${CACHE}downloads`;
/** Prefix of what nothing needs for long: unfinished downloads, and files that had no pin at the start. */
export const SPARE = "spare/";

/** Prefix of a volume's trees. */
export const treesOfVolume = (volume: { consumer: Address; id: Hex; isNamed: boolean }): string =>
  `${volume.isNamed ? readableBy(volume.consumer) : `${CACHE}${volume.consumer}/`}volume-${volume.id}/`;

/** Tells whose a pin is: a lease's, a volume's, or neither. */
export function holderOf(pin: string): {
  readonly consumer?: Address;
  readonly lease?: LeaseRef;
  readonly volume?: Hex;
} {
  const [, consumer, holder = ""] = pin.split("/") as [string, Address, string?];
  const [first, second = ""] = holder.split("-") as [Hex | "volume", string?];
  if (first === "volume") return { consumer, volume: second as Hex };
  return second === "" ? {} : { consumer, lease: { taskId: first, index: Number(second) } };
}

/** Returns the last part of a pin's name: the tree or bundle that it holds. */
export const heldBy = (pin: string): Digest => pin.slice(pin.lastIndexOf("/") + 1) as Digest;
