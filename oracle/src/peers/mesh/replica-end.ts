import type { AnswerOf } from "@dekuper/protocol";
import type { LeaseRecord, StopCause } from "../../storage/journal/leases.ts";

export type ReplicaEnd = NonNullable<AnswerOf<"link">["end"]>;

/** After any other cause, reason or refusal, a supervisor may continue the replica at another provider. */
const FINAL_CAUSES: readonly StopCause[] = ["money", "time", "disk-full", "idle", "waste", "lead-ended"];
const FINAL_REASONS: readonly string[] = ["requested", "replaced", "idle", "lead-ended", "member-ended"];
const FINAL_REFUSALS: readonly string[] = [
  "out-of-money",
  "no-key",
  "data-unusable",
  "spec-differs",
  "spec-invalid",
  "task-disk-full",
];

/**
 * Tells whether a replica's commands are over at this node, and whether that is final. It does not wait for the result,
 * which may take long to store. A stop on the chain has no reason, and is not final: that is also how a consumer replaces
 * a node that it cannot reach.
 */
export function replicaEndOf({
  run,
  result,
  left,
  stopCause,
  stopReason,
}: Pick<LeaseRecord, "run" | "result" | "left" | "stopCause" | "stopReason">): ReplicaEnd | undefined {
  if ((run ?? result ?? left) === undefined) return undefined;
  if (stopCause === "consumer") return { isFinal: FINAL_REASONS.includes(stopReason?.reason ?? "") };
  if (stopCause !== undefined) return { isFinal: FINAL_CAUSES.includes(stopCause) };
  return { isFinal: left === undefined || FINAL_REFUSALS.includes(left.reason) };
}
