/** Compares the measured copy of a snapshot with the time that an eviction would leave for it. */
import { type Envelope, MAX_GRACE_SECONDS, type RunStatus } from "@dekuper/protocol";

export interface MeasuredCopy {
  readonly seconds: number;
  /** What the pods sent in that time. */
  readonly bytes: number;
  /** How much of that came from the home and temporary folders. They are copied last, and omitted at a deadline. */
  readonly scratchBytes: number;
}

/** Returns the limit that such a copy would exceed, if any. `noticeSeconds` is set if the owner may preempt the lease. */
export function slowCopyOf(
  copy: MeasuredCopy,
  { longGrace = MAX_GRACE_SECONDS }: Pick<Envelope, "longGrace">,
  noticeSeconds: number | undefined,
): RunStatus["slowCopy"] {
  const seconds = Math.ceil(copy.seconds * (1 - copy.scratchBytes / Math.max(1, copy.bytes)));
  if (noticeSeconds !== undefined && seconds > noticeSeconds)
    return { seconds, limitSeconds: noticeSeconds, isNotice: true };
  // A shorter `grace` limits only the command, and leaves the rest of this time to the copy.
  return seconds > longGrace ? { seconds, limitSeconds: longGrace, isNotice: false } : undefined;
}
