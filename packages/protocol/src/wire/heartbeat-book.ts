import type { Address } from "viem";
import type { PeerDirectory } from "./directory.ts";
import {
  decodeHeartbeat,
  type Heartbeat,
  heartbeatProblem,
  isNewerHeartbeat,
  MAX_HEARTBEAT_SKEW_MS,
  presenceTimeoutMs,
} from "./heartbeat.ts";
import { addressOfPublicKey } from "./node-key.ts";

/** The latest heartbeat received from a node. */
export interface Presence {
  readonly heartbeat: Heartbeat;
  /** When the heartbeat arrived, in Unix milliseconds by the local clock. */
  readonly receivedAt: number;
}

/** Minimum time between two forwarded heartbeats of one node, so that a flood spreads no further than the sender's neighbours. */
export const MIN_HEARTBEAT_GAP_MS = 250;

export type HeartbeatVerdict =
  | { readonly kind: "accepted"; readonly heartbeat: Heartbeat }
  /** Dropped without blaming the sender. The cause may be clock skew, reordered messages or a stale view of the registry. */
  | { readonly kind: "ignored"; readonly reason: string }
  /** Dropped, and the sender is to blame: honest peers never forward such a message. */
  | { readonly kind: "rejected"; readonly reason: string };

/** Checks heartbeats, and remembers the newest one of each registered node. Both the daemon and the browser use it. */
export class HeartbeatBook {
  private readonly directory: PeerDirectory;
  private readonly entries = new Map<Address, Presence>();

  constructor(directory: PeerDirectory) {
    this.directory = directory;
  }

  /**
   * Validates a heartbeat, and stores it if it is accepted. `signer` is the public key that signed the message, or its
   * address. `direct` is true if the message came straight from its signer.
   */
  judge(data: Uint8Array, signer: Uint8Array | Address, direct: boolean, nowMs: number): HeartbeatVerdict {
    const heartbeat = decodeHeartbeat(data);
    if (heartbeat === undefined && !isNewerHeartbeat(data)) return { kind: "rejected", reason: "malformed" };
    let sender: Address;
    try {
      sender = typeof signer === "string" ? signer : addressOfPublicKey(signer);
    } catch {
      return { kind: "rejected", reason: "malformed" };
    }
    const last = this.entries.get(sender);
    const problem = heartbeat && heartbeatProblem(heartbeat, { nowMs, sender, last: last?.heartbeat });
    if (problem === "other-sender") return { kind: "rejected", reason: problem };
    // A peer that is one block ahead may forward the heartbeat of a newly registered node, so blame only a direct sender.
    if (this.directory.find(sender) === undefined)
      return { kind: direct ? "rejected" : "ignored", reason: "unregistered" };
    if (heartbeat === undefined) return { kind: "ignored", reason: "newer-version" };
    if (problem !== undefined) return { kind: "ignored", reason: problem };
    if (last !== undefined && nowMs - last.receivedAt < MIN_HEARTBEAT_GAP_MS)
      return { kind: "ignored", reason: "too-often" };
    this.entries.set(sender, { heartbeat, receivedAt: nowMs });
    return { kind: "accepted", heartbeat };
  }

  /** Adds a heartbeat that was sent before this peer listened. The caller has checked its signature. */
  backfill(heartbeat: Heartbeat, nowMs: number): void {
    const { node, issuedAt } = heartbeat;
    const isNewer = issuedAt > (this.entries.get(node)?.heartbeat.issuedAt ?? 0);
    if (isNewer && issuedAt <= nowMs + MAX_HEARTBEAT_SKEW_MS)
      this.entries.set(node, { heartbeat, receivedAt: Math.min(nowMs, issuedAt) });
  }

  /** Returns a node's last heartbeat, however old it is. */
  last(node: Address): Presence | undefined {
    return this.entries.get(node);
  }

  /** Returns a node's last heartbeat if the node counts as online. */
  find(node: Address, nowMs: number): Presence | undefined {
    const entry = this.entries.get(node);
    return entry && nowMs - entry.receivedAt <= presenceTimeoutMs(entry.heartbeat) ? entry : undefined;
  }

  /** Returns the nodes that count as online, and forgets those that are no longer registered. */
  present(nowMs: number): ReadonlyMap<Address, Presence> {
    const present = new Map<Address, Presence>();
    for (const [node, entry] of this.entries) {
      if (this.directory.find(node) === undefined) this.entries.delete(node);
      else if (this.find(node, nowMs) !== undefined) present.set(node, entry);
    }
    return present;
  }
}
