import { MAX_COPY_BYTES } from "@dekuper/client/internal/results";

const MINUTE_SECONDS = 60;
/** How long it takes to install the packages, download the model and score it, with a warm cache and without. */
const SETUP_SECONDS = [60, 600] as const;
/** A recipe's estimate is for a modest machine. A fast one does the work in this fraction of the time. */
const FAST_MACHINE_FRACTION = 0.1;

/** Returns the range of a recipe's running time, in whole minutes and within its time limit. */
export function expectedSeconds(
  trainingSeconds: number,
  limitSeconds: number,
): [least: number, most: number] {
  const rounded = (seconds: number): number =>
    Math.min(limitSeconds, Math.ceil(seconds / MINUTE_SECONDS) * MINUTE_SECONDS);
  return [
    rounded(SETUP_SECONDS[0] + FAST_MACHINE_FRACTION * trainingSeconds),
    rounded(SETUP_SECONDS[1] + trainingSeconds),
  ];
}

/** Formats an estimate, without a precision that it does not have. */
export function formatRoughBytes(bytes: number): string {
  const [unit, size] = bytes < 1e9 ? ["MB", bytes / 1e6] : ["GB", bytes / 1e9];
  return `${Number(size.toPrecision(2))} ${unit}`;
}

/** Says why a browser may be unable to back up checkpoints of this size. `storage` is undefined if it is blocked. */
export function backupProblemOf(bytes: number, storage: StorageEstimate | undefined): string | undefined {
  if (storage === undefined)
    return bytes > MAX_COPY_BYTES
      ? `This browser's storage is blocked, and a checkpoint of about ${formatRoughBytes(bytes)} is too large for its memory.`
      : undefined;
  const free = Math.max(0, (storage.quota ?? Number.POSITIVE_INFINITY) - (storage.usage ?? 0));
  // The previous checkpoint stays until the next one is whole.
  return 2 * bytes > free
    ? `The backup needs about ${formatRoughBytes(2 * bytes)}, but this browser promises only ${formatRoughBytes(free)}.`
    : undefined;
}
