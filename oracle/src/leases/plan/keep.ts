import { HOLD_SECONDS, MAX_JOBS } from "@dekuper/protocol";
import type { LeaseRecord } from "../../storage/journal/leases.ts";
import type { ChainTimeSeconds } from "./facts.ts";

/** How long the pods of a finished run wait for another. */
export type PodsWait = Pick<LeaseRecord, "keepsUntil" | "heldAt">;

/**
 * Decides whether pods outlive their run: for the task's `keep`, or briefly because the consumer has another job for them.
 * A kept machine is never held for a job, because its files are its earlier runs'.
 */
export function planPodsWait(
  { envelope, round, job }: Pick<LeaseRecord, "envelope" | "round" | "job">,
  { isWanted, secondsLeft }: { readonly isWanted: boolean; readonly secondsLeft: number },
  now: ChainTimeSeconds,
): PodsWait | undefined {
  if ((round?.number ?? 1) >= MAX_JOBS) return undefined;
  if (envelope.keep !== undefined) return { keepsUntil: now + Math.min(envelope.keep, secondsLeft) };
  const isShareable = (envelope.providers ?? envelope.group ?? envelope.bucketHost) === undefined;
  const wasKept = round !== undefined && job === undefined;
  return isWanted && isShareable && !wasKept ? { keepsUntil: now + HOLD_SECONDS, heldAt: now } : undefined;
}
