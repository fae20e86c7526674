import type { Address } from "viem";
import type { PeerDirectory } from "./directory.ts";
import {
  decodeHeartbeat,
  type Heartbeat,
  heartbeatProblem,
  isNewerHeartbeat,
  PRESENCE_TIMEOUT_MS,
} from "./heartbeat.ts";
import { addressOfPublicKey } from "./node-key.ts";

/** The last sign of life of another node. */
export interface Presence {
  readonly heartbeat: Heartbeat;
  /** By this node's clock, milliseconds. */
  readonly receivedAt: number;
}

/** Minimum time between two forwarded heartbeats of one node, in milliseconds. So a flood stops at the sender's neighbours. */
export const MIN_HEARTBEAT_GAP_MS = 250;

export type HeartbeatVerdict =
  | { readonly kind: "accepted"; readonly heartbeat: Heartbeat }
  /** Dropped, but not the sender's fault: clocks differ, messages overtake each other, directories lag behind. */
  | { readonly kind: "ignored"; readonly reason: string }
  /** Dropped, and the sender is to blame: honest peers never forward such a message. */
  | { readonly kind: "rejected"; readonly reason: string };

/** Checks heartbeats and remembers the newest one of each registered node. Both the daemon and the browser use it. */
export class HeartbeatBook {
  private readonly directory: PeerDirectory;
  private readonly entries = new Map<Address, Presence>();

  constructor(directory: PeerDirectory) {
    this.directory = directory;
  }

  /**
   * `signer` is the public key that signed the message, or its address. `direct` is true if the message came
   * from its signer and not from another peer.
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
    // A neighbour whose directory is a block ahead may pass on a node that is unknown here: only the node itself is blamed.
    if (this.directory.find(sender) === undefined)
      return { kind: direct ? "rejected" : "ignored", reason: "unregistered" };
    if (heartbeat === undefined) return { kind: "ignored", reason: "newer-version" };
    if (problem !== undefined) return { kind: "ignored", reason: problem };
    if (last !== undefined && nowMs - last.receivedAt < MIN_HEARTBEAT_GAP_MS)
      return { kind: "ignored", reason: "too-often" };
    this.entries.set(sender, { heartbeat, receivedAt: nowMs });
    return { kind: "accepted", heartbeat };
  }

  /** Returns the registered nodes that were heard within `PRESENCE_TIMEOUT_MS`, and forgets the others. */
  present(nowMs: number): ReadonlyMap<Address, Presence> {
    const present = new Map<Address, Presence>();
    for (const [node, entry] of this.entries) {
      if (this.directory.find(node) === undefined) this.entries.delete(node);
      else if (nowMs - entry.receivedAt <= PRESENCE_TIMEOUT_MS) present.set(node, entry);
    }
    return present;
  }
}
