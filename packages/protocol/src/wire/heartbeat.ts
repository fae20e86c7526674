/**
 * Nodes gossip signed heartbeats to show that they are online and how many GPUs are free. There are two topics. On the
 * `paced` topic, the interval grows with the number of nodes, which bounds the traffic. The `released` topic serves peers
 * on Dekuper 0.1.0, and has a fixed interval.
 */

import type { Address } from "viem";
import { z } from "zod";
import { canonicalJson, parseJson, tryParseJson } from "../base/canonical-json.ts";
import { address, count } from "../base/codecs.ts";
import { toLegacyHeartbeat } from "../released/translate.ts";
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
  /** Number of free GPUs. */
  freeGpus: count(1_000_000),
  leases: count(1_000_000),
  /** Older daemons do not report their health. */
  health: nodeHealthSchema.optional(),
  /** Longest time until the node's next heartbeat, in milliseconds. Default: `HEARTBEAT_INTERVAL_MS`. */
  intervalMs: count(2 ** 53 - 1).optional(),
  /** True if one of the node's peers listens only to the legacy 0.1.0 topic, so all nodes should publish there too. */
  hasReleasedPeer: z.boolean().optional(),
});
/** A node's sign of life on the peer network. Gossipsub's StrictSign signs it with the node's own key. */
export type Heartbeat = z.output<typeof heartbeatSchema>;

/** Topic of one market's heartbeats: chain and registry are part of the name. */
export function heartbeatTopic(chainId: number, nodeRegistry: Address): string {
  return `/dekuper/${chainId}/${nodeRegistry.toLowerCase()}/heartbeat/1`;
}

/**
 * The two heartbeat topics. `released` is the legacy 0.1.0 topic, on which nodes send every two seconds regardless of
 * market size.
 */
export type HeartbeatTopics = Readonly<Record<"paced" | "released", string>>;

/**
 * Returns a market's heartbeat topics. Subscribe to `paced` first, because a peer with only `released` is assumed to run
 * Dekuper 0.1.0.
 */
export function heartbeatTopics(market: { chainId: number; nodeRegistry: Address }): HeartbeatTopics {
  const released = heartbeatTopic(market.chainId, market.nodeRegistry);
  return { paced: released.replace(/1$/, "2"), released };
}

/**
 * Returns the heartbeat interval for the `paced` topic. It grows with the number of nodes, so that total traffic stays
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

export function encodePacedHeartbeat(heartbeat: Heartbeat): Uint8Array {
  return canonicalJson(heartbeat);
}

/** Encodes a heartbeat for the legacy 0.1.0 topic, whose readers reject newer fields. */
export function encodeHeartbeat(heartbeat: Heartbeat): Uint8Array {
  return canonicalJson(toLegacyHeartbeat(heartbeat));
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
