/**
 * A GPU's compute capability names its instruction set, such as 7.5 for a T4 and 9.0 for an H100. Packages are compiled for
 * a range of them, and fail at their first kernel on any other card, whatever its driver.
 */
import { unreadable } from "../base/units.ts";
import type { GpuKind } from "./gpu.ts";

export interface CapabilityRange {
  readonly least: number;
  /** Infinity if the range is open. */
  readonly most: number;
}

const RANGE_PATTERN = /^([1-9]\d?(?:\.\d)?)(?:\+|\s*-\s*([1-9]\d?(?:\.\d)?))?$/;
/** Refuses `75` and `90`, which are how compilers write 7.5 and 9.0. */
const MAX_CAPABILITY = 30;

/** Reads a minimum such as `7.5` or `8+`, or a range such as `5.0-9.0`. Throws `UNIT_INVALID`. */
export function parseCapability(text: string | number): CapabilityRange {
  const [, first, last] = RANGE_PATTERN.exec(String(text)) ?? [];
  const [least, most] = [Number(first), Number(last ?? Number.POSITIVE_INFINITY)];
  if (!(least <= most && Number(last ?? first) < MAX_CAPABILITY))
    throw unreadable(String(text), "a compute capability such as 7.5, or a range such as 5.0-9.0");
  return { least, most };
}

export const formatCapability = ({ least, most }: CapabilityRange): string =>
  Number.isFinite(most) ? `${least.toFixed(1)}-${most.toFixed(1)}` : least.toFixed(1);

/** Describes a task's `capability`, such as `7.5 or higher`. */
export const describeCapability = (needed: string): string =>
  needed.includes("-") ? needed.replace("-", " to ") : `${needed} or higher`;

/** Tells whether a GPU is known to lie in the range that a task needs. A simulated one runs no kernel, so it always does. */
export function hasCapability({ capability, isSimulated }: GpuKind, needed: string | undefined): boolean {
  if (needed === undefined) return true;
  if (capability === undefined) return isSimulated === true;
  const [least = 0, most = Number.POSITIVE_INFINITY] = needed.split("-").map(Number);
  return least <= capability && capability <= most;
}
