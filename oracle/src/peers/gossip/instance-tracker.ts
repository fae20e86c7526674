import { decodeHeartbeat, type Heartbeat, MAX_HEARTBEAT_SKEW_MS } from "@dekuper/protocol";
import type { PeerId } from "@libp2p/interface";
import type { Address } from "viem";
import { addressOfPeer } from "../remote.ts";
import { isSignedBy, type SignedHeartbeat } from "./signed-heartbeat.ts";

/** Maximum number of daemon instances to track for each node key. */
const MAX_INSTANCES = 2;

/**
 * Remembers the last signed heartbeat of each daemon that uses a node's key. Two daemons with the same key
 * have the same peer id, and gossipsub keeps only one stream for each peer id. So only a third node that is
 * connected to both can tell them about each other.
 */
export class DaemonInstanceTracker {
  private readonly topic: string;
  private readonly clock: { now(): number };
  private readonly seen = new Map<Address, Map<string, SignedHeartbeat>>();

  constructor(topic: string, clock: { now(): number }) {
    this.topic = topic;
    this.clock = clock;
  }

  /** Remembers a heartbeat that gossip has accepted. */
  remember(heartbeat: Heartbeat, signed: SignedHeartbeat): void {
    const instances = this.seen.get(heartbeat.node) ?? new Map<string, SignedHeartbeat>();
    instances.delete(heartbeat.instanceId);
    instances.set(heartbeat.instanceId, signed);
    const oldest = instances.keys().next().value;
    if (instances.size > MAX_INSTANCES && oldest !== undefined) instances.delete(oldest);
    this.seen.set(heartbeat.node, instances);
  }

  /** Records a heartbeat that a peer sent directly, unless it is stale or is not the peer's own. */
  async take(peer: PeerId, signed: SignedHeartbeat): Promise<void> {
    const heartbeat = decodeHeartbeat(signed.data);
    if (heartbeat === undefined || heartbeat.node !== addressOfPeer(peer)) return;
    if (Math.abs(this.clock.now() - heartbeat.issuedAt) > MAX_HEARTBEAT_SKEW_MS) return;
    if (await isSignedBy(peer, this.topic, signed)) this.remember(heartbeat, signed);
  }

  /** Returns the latest heartbeat signed with a node's key, preferring one from a different daemon than the one asking. */
  tell(node: Address, asking: SignedHeartbeat | undefined): SignedHeartbeat | undefined {
    const instances = [...(this.seen.get(node) ?? [])].reverse();
    const own = asking && decodeHeartbeat(asking.data)?.instanceId;
    return (instances.find(([instance]) => instance !== own) ?? instances[0])?.[1];
  }
}
