import { type DekuperError, isDekuperError, jobRefOf, type RunStatus } from "@dekuper/protocol";
import { timeoutSignal } from "../base/clock.ts";
import type { NodeLeaseRef } from "../model/run.ts";
import type { PeerConnections } from "./connections.ts";

/** Timeout for requests that a node can answer immediately, in milliseconds. */
export const REQUEST_TIMEOUT_MS = 10_000;

/** Requests a lease's status from its node, without retrying. */
export function askStatus(
  links: Pick<PeerConnections, "ask">,
  lease: NodeLeaseRef,
  signal?: AbortSignal,
  answerMs = REQUEST_TIMEOUT_MS,
): Promise<RunStatus> {
  return links.ask(lease.node, "status", jobRefOf(lease), timeoutSignal(answerMs, signal));
}

/** Tells whether a node has sent something that this client cannot read. */
export function isUnreadableResponse(error: unknown): boolean {
  return isResponseError(error) && error.details.from !== "node";
}

/** Tells whether an error proves that the node is reachable: it sent either the error itself or an unreadable response. */
export function isResponseError(error: unknown): error is DekuperError {
  if (!isDekuperError(error)) return false;
  const { code, details } = error;
  return details.from === "node" || code === "MESSAGE_INVALID" || code === "VERSION_UNSUPPORTED";
}
