/**
 * Nodes gossip signed heartbeats to show that they are online and how many GPUs are free. The interval grows with the
 * number of nodes, which bounds the traffic. The topic and the format are the same for every protocol number, so that a
 * node with another number is never taken for a dead one.
 */

import type { Address } from "viem";
import { z } from "zod";
import { canonicalJson, parseJson, tryParseJson } from "../base/canonical-json.ts";
import { address, count } from "../base/codecs.ts";
import { nodeHealthSchema } from "./node-health.ts";

/** Maximum size of a heartbeat, in bytes. */
export const MAX_HEARTBEAT_BYTES = 1024;
/** Largest difference between `issuedAt` and the receiver's clock, milliseconds. */
export const MAX_HEARTBEAT_SKEW_MS = 30_000;
/** The interval between a node's heartbeats in a small market. */
export const HEARTBEAT_INTERVAL_MS = 2_000;
/** In a small market, a node counts as offline after this long without a heartbeat. */
export const PRESENCE_TIMEOUT_MS = 15_000;
/** The target heartbeat rate of a whole market, not counting extra heartbeats that announce a change. */
const MARKET_HEARTBEATS_PER_MINUTE = 600;
const MAX_INTERVAL_MS = 10 * 60_000;

const heartbeatSchema = z.object({
  version: z.literal(1),
  /** The node's protocol number. The topic is older than this field. */
  protocol: count(2 ** 31).default(2),
  node: address,
  /**
   * A random id of the daemon's state folder. If a node sees a different id under its own key, a second daemon is using
   * that key.
   */
  instanceId: z.string().regex(/^[0-9a-f]{32}$/),
  /** A sequence number that strictly increases for each `instanceId`. */
  seq: count(2 ** 53 - 1),
  /** Unix milliseconds. */
  issuedAt: count(2 ** 53 - 1),
  /** Number of GPUs that can be ordered now. */
  freeGpus: count(1_000_000),
  leases: count(1_000_000),
  health: nodeHealthSchema.optional(),
  /** Longest time until the node's next heartbeat, in milliseconds. Default: `HEARTBEAT_INTERVAL_MS`. */
  intervalMs: count(2 ** 53 - 1).optional(),
});
/** A node's sign of life on the peer network. Gossipsub's StrictSign signs it with the node's own key. */
export type Heartbeat = z.output<typeof heartbeatSchema>;

/** Topic of one market's heartbeats: chain and registry are part of the name. */
export function heartbeatTopic(market: { readonly chainId: number; readonly nodeRegistry: Address }): string {
  return `/dekuper/${market.chainId}/${market.nodeRegistry.toLowerCase()}/heartbeat/2`;
}

/**
 * Returns the heartbeat interval. It grows with the number of nodes, so that total traffic stays
 * constant.
 */
export function heartbeatIntervalMs(liveNodes: number): number {
  return clampInterval(Math.round((liveNodes * 60_000) / MARKET_HEARTBEATS_PER_MINUTE));
}

/** Returns how long a node counts as online after a heartbeat, in milliseconds. It allows for the next heartbeat being lost. */
export function presenceTimeoutMs({ intervalMs = 0 }: Heartbeat): number {
  return PRESENCE_TIMEOUT_MS + 2 * (clampInterval(intervalMs) - HEARTBEAT_INTERVAL_MS);
}

const clampInterval = (intervalMs: number) =>
  Math.min(MAX_INTERVAL_MS, Math.max(HEARTBEAT_INTERVAL_MS, intervalMs));

export function encodeHeartbeat(heartbeat: Heartbeat): Uint8Array {
  return canonicalJson(heartbeat);
}

/** Parses an untrusted heartbeat. Returns undefined if it is not valid. */
export function decodeHeartbeat(bytes: Uint8Array): Heartbeat | undefined {
  if (bytes.length > MAX_HEARTBEAT_BYTES) return undefined;
  try {
    return heartbeatSchema.parse(parseJson(bytes, "heartbeat"));
  } catch {
    return undefined;
  }
}

/** Tells whether a message is a heartbeat in a newer format version. */
export function isNewerHeartbeat(bytes: Uint8Array): boolean {
  if (bytes.length > MAX_HEARTBEAT_BYTES) return false;
  return z.object({ version: z.int().min(2) }).safeParse(tryParseJson(new TextDecoder().decode(bytes)))
    .success;
}

/** Returns why to drop a heartbeat, or undefined if it is valid. `last` is the newest valid one of the same node. */
export function heartbeatProblem(
  heartbeat: Heartbeat,
  receiver: { readonly nowMs: number; readonly sender: Address; readonly last?: Heartbeat | undefined },
): "other-sender" | "skew" | "old-seq" | undefined {
  if (heartbeat.node !== receiver.sender) return "other-sender";
  if (Math.abs(receiver.nowMs - heartbeat.issuedAt) > MAX_HEARTBEAT_SKEW_MS) return "skew";
  const last = receiver.last;
  if (last === undefined) return undefined;
  if (last.instanceId === heartbeat.instanceId && heartbeat.seq <= last.seq) return "old-seq";
  if (last.instanceId !== heartbeat.instanceId && heartbeat.issuedAt <= last.issuedAt) return "old-seq";
  return undefined;
}
