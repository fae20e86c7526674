import { DekuperError, msg, type QueuedRun, type RunningLease, refusalMessage } from "@dekuper/protocol";
import type { Address } from "viem";
import { timeoutSignal } from "../base/clock.ts";
import type { PeerConnections } from "./connections.ts";
import { REQUEST_TIMEOUT_MS } from "./status.ts";

/** Who waits at a node, in order, and who uses it. */
export interface NodeQueue {
  readonly tickets: readonly QueuedRun[];
  readonly leases: readonly RunningLease[];
}

/**
 * Reads a node's queue. Returns undefined if it keeps none, because it serves everybody. Throws `NOT_ALLOWED` unless the key
 * of `links` may order there.
 */
export async function readQueue(
  links: Pick<PeerConnections, "ask">,
  node: Address,
  signal?: AbortSignal,
): Promise<NodeQueue | undefined> {
  const answer = await links.ask(node, "queue", {}, timeoutSignal(REQUEST_TIMEOUT_MS, signal));
  if (!("refused" in answer)) return answer;
  if (answer.refused.reason === "no-queue") return undefined;
  throw new DekuperError("NOT_ALLOWED", msg`The queue cannot be read: ${refusalMessage(answer.refused)}.`, {
    details: { node, reason: answer.refused.reason },
  });
}
