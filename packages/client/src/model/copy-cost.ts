/** What a consumer pays while providers copy saved files out of their pods, as they do after the command's end. */
import { costOf, formatBytes, formatCost, formatSeconds, type Token } from "@dekuper/protocol";
import type { FoundOffer } from "./offer.ts";

/** The size that is priced if the real one is unknown, or too small to show what a copy costs. */
const REFERENCE_BYTES = 10 * 2 ** 30;
const MIN_PRICED_BYTES = 2 ** 30;

export interface CopyEstimate {
  /** The speed of the slowest provider. */
  readonly bytesPerSecond: number;
  /** The size that is priced. `isResumed` is true if it is that of the files from which the run resumes. */
  readonly bytes: number;
  readonly isResumed: boolean;
  readonly seconds: number;
  /** In token base units. */
  readonly cost: bigint;
}

/** Prices one copy, of which each provider makes an equal part. Returns undefined unless all have measured their speed. */
export function estimateCopy(
  offers: readonly Pick<FoundOffer, "ratePerHour" | "copyBytesPerSecond">[],
  resumedBytes = 0,
): CopyEstimate | undefined {
  const isResumed = resumedBytes >= MIN_PRICED_BYTES;
  const bytes = isResumed ? resumedBytes : REFERENCE_BYTES;
  const parts = offers.flatMap(({ ratePerHour, copyBytesPerSecond: speed }) =>
    speed === undefined ? [] : { ratePerHour, speed, seconds: Math.ceil(bytes / offers.length / speed) },
  );
  if (parts.length === 0 || parts.length < offers.length) return undefined;
  return {
    bytesPerSecond: Math.min(...parts.map(({ speed }) => speed)),
    bytes,
    isResumed,
    seconds: Math.max(...parts.map(({ seconds }) => seconds)),
    cost: parts.reduce((sum, { ratePerHour, seconds }) => sum + costOf(ratePerHour, seconds), 0n),
  };
}

/** Returns words such as `2m 30s and 0.09 dUSD per 10 GiB`. */
export function describeCopy({ bytes, isResumed, seconds, cost }: CopyEstimate, token: Token): string {
  const size = isResumed ? `for the resumed ${formatBytes(bytes)}` : `per ${bytes / 2 ** 30} GiB`;
  return `${formatSeconds(seconds)} and ${formatCost(cost, token)} ${size}`;
}
