/**
 * The saves of release 0.1.0 do not say which files come from the working folder. A stored lease tells them from later ones
 * by its `saveFormat`. Up to release 0.6.0, it had the node's `features` instead, and in 0.1.0 neither.
 */
import type { OrderedLease } from "../run.ts";

const SAVE_FORMAT = 2;

export interface StoredSaveFormat {
  readonly saveFormat?: number | undefined;
  readonly features?: readonly string[] | undefined;
}

type FirstFormat = Pick<OrderedLease, "hasFirstFormatSaves">;

export function writeSaveFormat<Lease extends FirstFormat>({ hasFirstFormatSaves, ...lease }: Lease) {
  return { ...lease, saveFormat: hasFirstFormatSaves ? 1 : SAVE_FORMAT };
}

export function readSaveFormat<Lease extends StoredSaveFormat>({ saveFormat, features, ...lease }: Lease) {
  const format = saveFormat ?? (features?.includes("restore") ? SAVE_FORMAT : 1);
  return { ...lease, ...(format === 1 && { hasFirstFormatSaves: true }) };
}

/** A lease that another machine ordered has no record, and counts as one of today. */
export const hasFirstFormatSaves = (run: { readonly leases: readonly object[] }): boolean =>
  run.leases.some((lease: FirstFormat) => lease.hasFirstFormatSaves);
