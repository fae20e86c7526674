/**
 * Pure rules for how much of the node's disk a lease reserves. Unchanged inputs are in no snapshot, so they count once, and
 * a snapshot is expected to fit into the rest of the workers' `storage`. Only a script that rewrites or deletes its inputs
 * can save more. Its reservation then grows with its snapshots.
 */

import { type Envelope, leaseInputBytes } from "@dekuper/protocol";
import type { LeaseRecord } from "../journal/leases.ts";

const MIB = 2 ** 20;
/** A snapshot, and the one that replaces it. Any further copy is the pods' own files, which include the inputs. */
export const SNAPSHOT_COPIES = 2;

/** Returns the storage of all of a lease's workers. */
export const storageBytesOf = ({ workers, resources }: Envelope): number =>
  workers * resources.storageMiB * MIB;

/** Returns how much a lease's workers can write beside their inputs. */
export const writableBytesOf = (envelope: Envelope): number =>
  Math.max(0, storageBytesOf(envelope) - envelope.workers * envelope.inputBytes);

/** Returns the space that a lease needs beside its inputs, once it has taken a snapshot of this size. */
export function workingBytesOf(envelope: Envelope, copies: number, snapshotBytes = 0): number {
  const storage = storageBytesOf(envelope);
  const largest = Math.min(storage, Math.max(writableBytesOf(envelope), snapshotBytes));
  return SNAPSHOT_COPIES * largest + (copies - SNAPSHOT_COPIES) * storage;
}

/** Returns the space that an order needs. */
export const requiredDiskBytes = (envelope: Envelope, copies = SNAPSHOT_COPIES): number =>
  leaseInputBytes(envelope) + workingBytesOf(envelope, copies);

/** Returns the storage per worker, in MiB, with which an order takes half of what its inputs leave of `roomBytes`. */
export function storageMiBWithin(roomBytes: number, envelope: Envelope, copies: number): number {
  const { workers, inputBytes } = envelope;
  const left = roomBytes - leaseInputBytes(envelope) - (copies - SNAPSHOT_COPIES) * workers * inputBytes;
  return left < 0 ? 0 : Math.floor((inputBytes + left / 2 / (copies * workers)) / MIB);
}

/** Returns the size of a lease's current snapshot. Older ones are not counted, because they may share its chunks. */
export const savedBytesOf = ({ checkpoint, output }: LeaseRecord): number =>
  (checkpoint?.size ?? 0) + (output?.size ?? 0);
