/**
 * The naming scheme for pins. A pin is a named set of chunks that the store retains, and its prefix decides who may read
 * it and whether it can be evicted.
 *
 * A consumer may read its own pins under `saved/`. It may not read its uploads under `given/`, because it supplies their
 * digests, and could list those of other consumers' chunks.
 */
import type { Digest, JobRef } from "@dekuper/protocol";
import type { Address, Hex } from "viem";

/** A lease and its consumer. Its jobs share their inputs' pins, and each has its own for what it saves. */
export type ConsumerLease = JobRef & { readonly consumer: Address };

const leasePathOf = ({ consumer, taskId, index }: ConsumerLease, job = 1): string =>
  `${consumer}/${taskId}-${index}${job > 1 ? `-${job}` : ""}/`;

/** Returns the prefix of all pins that a consumer may read. */
export const readablePinPrefix = (consumer: Address): string => `saved/${consumer}/`;
/** Returns the prefix of the pins that hold a lease's outputs and task manifests. */
export const savedPinPrefix = (lease: ConsumerLease): string => `saved/${leasePathOf(lease, lease.job)}`;
/** Returns the prefix of a lease's saved pins of one kind. Each bundle or tree has a pin that ends with its digest. */
export const savedPinPrefixOfKind = (lease: ConsumerLease, kind: "spec" | "checkpoint" | "output"): string =>
  `${savedPinPrefix(lease)}${kind}/`;
/** Returns the prefix of the pins that hold the logs and the result bundle of a lease's nth run. */
export const resultPinPrefix = (lease: ConsumerLease, round = 1): string =>
  `${savedPinPrefix(lease)}delivery/${round}/`;

/** Returns the prefix of the pins that hold a lease's input data. */
export const inputPinPrefix = (lease: ConsumerLease): string => `given/${leasePathOf(lease)}`;
export const isInputPin = (pin: string): boolean => pin.startsWith("given/");
/** Returns the pin for a consumer's uploads to one worker, or to all workers if `rank` is omitted. */
export const uploadPinOf = (lease: ConsumerLease, rank?: number): string =>
  `${inputPinPrefix(lease)}${rank ?? "all"}`;
/** Returns the pin for the remote inputs that the node has downloaded for a lease. */
export const downloadPinOf = (lease: ConsumerLease): string => `${inputPinPrefix(lease)}fetched`;

/** Returns the pin for the uploads of a lease that are retained for the project's next run. */
export const retainedInputsPinOf = (lease: ConsumerLease): string => `${inputPinPrefix(lease)}kept`;

/**
 * Returns the pin that holds a volume's initial content until its first snapshot. The lease's upload pins hold these
 * chunks too.
 */
export const initialVolumePinOf = (lease: ConsumerLease, id: Hex): string =>
  `${inputPinPrefix(lease)}volume-${id}`;
/** Returns the prefix of the pins for volume copies that are still being received from the pod. */
export const volumeCopyPinPrefix = (lease: ConsumerLease, id: Hex): string =>
  `${inputPinPrefix(lease)}copy-${id.slice(2, 18)}/`;

/** Tells whether an input pin holds uploads, which are copied into the pods as they arrive. */
export const isUploadPin = (pin: string): boolean => /\/(all|\d+)$/.test(pin);

/** Returns the rank of the only worker that needs an input pin's chunks, or undefined if all workers do. */
export function workerRankOfPin(pin: string): number | undefined {
  const [, rank] = /\/(\d+)$/.exec(pin) ?? [];
  return rank === undefined ? undefined : Number(rank);
}

/** Prefix of the pins for cached data, which is evicted when disk space runs low. */
export const CACHE_PIN_PREFIX = "cache/";
export const DOWNLOAD_CACHE_PIN = `${CACHE_PIN_PREFIX}downloads`;
/** Prefix of the pins for short-lived data: unfinished downloads, and chunks that had no pin at startup. */
export const TEMPORARY_PIN_PREFIX = "spare/";

/** Returns the prefix of the pins that hold a volume's content. */
export const volumePinPrefix = (volume: { consumer: Address; id: Hex; isNamed: boolean }): string =>
  `${volume.isNamed ? readablePinPrefix(volume.consumer) : `${CACHE_PIN_PREFIX}${volume.consumer}/`}volume-${volume.id}/`;

/** Returns the pin of one version of a project's cached inputs. All runs with the same files share it. */
export const cachedInputsPinOf = (consumer: Address, id: Hex, root: Digest): string =>
  `${volumePinPrefix({ consumer, id, isNamed: false })}inputs-${root}`;

/** Parses a pin's name to find the consumer and the lease or volume that it belongs to, if any. */
export function ownerOfPin(pin: string): {
  readonly consumer?: Address;
  readonly lease?: JobRef;
  readonly volume?: Hex;
} {
  const [, consumer, holder = ""] = pin.split("/") as [string, Address, string?];
  const [first, second = "", job] = holder.split("-") as [Hex | "volume", string?, string?];
  if (first === "volume") return { consumer, volume: second as Hex };
  if (second === "") return {};
  return { consumer, lease: { taskId: first, index: Number(second), ...(job && { job: Number(job) }) } };
}

/** Returns the digest of the tree or bundle that a pin holds, which is the last segment of its name. */
export const digestOfPin = (pin: string): Digest => pin.slice(pin.lastIndexOf("/") + 1) as Digest;
