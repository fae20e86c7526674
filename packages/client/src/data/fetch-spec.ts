import { decodeSpec, isDekuperError, jobRefOf, type Order, type TaskSpec } from "@dekuper/protocol";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { NodeLeaseRef } from "../model/run.ts";
import type { PeerConnections } from "../transport/connections.ts";
import { saltOf } from "./checkpoint.ts";

/**
 * Fetches an order's task spec from its node, and verifies it against the order's digest. Returns undefined if the node
 * has deleted the spec, has not received it yet, or has another protocol number.
 */
export async function fetchSpec(from: {
  readonly links: Pick<PeerConnections, "ask" | "get">;
  readonly key: SpendingKey;
  readonly lease: NodeLeaseRef;
  readonly order: Pick<Order, "specDigest">;
  readonly signal?: AbortSignal | undefined;
}): Promise<TaskSpec | undefined> {
  const { links, key, order, signal } = from;
  const { node } = from.lease;
  const answer = await links.ask(node, "spec", jobRefOf(from.lease), signal).catch(ignoreMissingSpec);
  for (const digest of answer?.digests ?? []) {
    const spec = await links
      .get(node, digest, signal)
      .then((sealed) => taskKeyOf(key, saltOf(sealed)).open(sealed))
      .then((bytes) => decodeSpec(bytes, order.specDigest))
      .catch(ignoreMissingSpec);
    if (spec !== undefined) return spec;
  }
  return undefined;
}

/** `BLOB_CORRUPT` is included because a kept machine may return the spec of a later run, which has a different digest. */
const MISSING_SPEC_CODES: readonly string[] = [
  "NOT_FOUND",
  "BLOB_NOT_FOUND",
  "BLOB_CORRUPT",
  "VERSION_UNSUPPORTED",
];

function ignoreMissingSpec(error: unknown): undefined {
  if (!isDekuperError(error) || !MISSING_SPEC_CODES.includes(error.code)) throw error;
}
