/** Heartbeats tell the market that a node is alive and how busy it is. Nodes send less often as the market grows. */

import { setTimeout as sleep } from "node:timers/promises";
import {
  type AnswerOf,
  decodeHeartbeat,
  encodeHeartbeat,
  type Heartbeat,
  HeartbeatBook,
  heartbeatIntervalMs,
  heartbeatTopic,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
  type Presence,
} from "@dekuper/protocol";
import { type GossipSub, type Message, TopicValidatorResult } from "@libp2p/gossipsub";
import type { PeerId } from "@libp2p/interface";
import type { Address } from "viem";
import { TokenBuckets } from "../limits/token-buckets.ts";
import type { PeerContext } from "../options.ts";
import { addressOfPeer } from "../remote.ts";
import { DaemonInstanceTracker } from "./instance-tracker.ts";
import { HeartbeatThrottle } from "./pace.ts";
import { HeartbeatCache } from "./roster.ts";
import { createRouter, forwardAfterDelay } from "./router.ts";
import { type SignedHeartbeat, signHeartbeat } from "./signed-heartbeat.ts";

/** Number of sent heartbeats to remember, to tell them from those of a second daemon with the same key. */
const SENT_HEARTBEAT_HISTORY_SIZE = 256;
/** How many heartbeats from unknown nodes may wait for a registry lookup, and for how long. */
const UNKNOWN_NODE_WAIT_LIMITS = { most: 256, seconds: 12 };
/** How long to wait at shutdown for the final heartbeat to be sent. */
const FINAL_HEARTBEAT_FLUSH_MS = 200;

type GossipContext = Pick<PeerContext, "self" | "key" | "deployment" | "directory" | "clock" | "count">;

/** Sends and receives heartbeats over gossipsub, and detects a second daemon with this node's key. */
export class HeartbeatGossip {
  private readonly context: GossipContext;
  readonly topic: string;
  received = 0;
  private readonly book: HeartbeatBook;
  private readonly pace = new HeartbeatThrottle();
  private readonly roster = new HeartbeatCache();
  private readonly twinListeners = new Set<(heartbeat: Heartbeat) => void>();
  private readonly sent = new Map<string, true>();
  private firstSentAt: number | undefined;
  /** The newest heartbeat, whether or not it was due, and the newest one that was gossiped. */
  private newest: Uint8Array | undefined;
  private lastGossiped: Uint8Array | undefined;
  private held = 0;
  /** Rate limit for heartbeats of unknown nodes: twice the usual rate. */
  private readonly unknown = new TokenBuckets({ burst: 16, perSecond: 2 });
  readonly instances: DaemonInstanceTracker;

  constructor(context: GossipContext) {
    const { directory, deployment, clock } = context;
    this.context = context;
    this.book = new HeartbeatBook(directory);
    this.topic = heartbeatTopic(deployment);
    this.instances = new DaemonInstanceTracker(this.topic, clock);
  }

  service() {
    return createRouter(this.topic, this.context.directory);
  }

  /** Subscribes to the heartbeat topic. Call it after libp2p has started. */
  attach(service: GossipSub): void {
    service.addEventListener("gossipsub:message", ({ detail }) => forwardAfterDelay(service, detail));
    service.topicValidators.set(this.topic, (from, message) => this.validate(from, message));
    service.subscribe(this.topic);
  }

  /** Gossips the heartbeat if one is due. Call it every two seconds. */
  async publish(service: GossipSub, heartbeat: Heartbeat): Promise<void> {
    this.remember(heartbeat);
    const liveNodes = this.presence().size + 1;
    // Whoever gets it could gossip it, so it must promise the same interval.
    this.newest = encodeHeartbeat({ ...heartbeat, intervalMs: heartbeatIntervalMs(liveNodes) });
    const due = this.pace.next(heartbeat, liveNodes);
    if (due !== undefined) await this.gossip(service, due);
  }

  /** Sends a final heartbeat with a short interval, so that peers soon notice that this node has stopped. */
  async leave(service: GossipSub): Promise<void> {
    const last = this.pace.farewell(Date.now());
    if (last === undefined) return;
    this.remember(last);
    await this.gossip(service, last);
    await sleep(FINAL_HEARTBEAT_FLUSH_MS);
  }

  presence(): ReadonlyMap<Address, Presence> {
    return this.book.present(this.context.clock.now());
  }

  /** Returns when a node's last heartbeat arrived, however long ago, in Unix milliseconds. */
  lastHeardAt(node: Address): number | undefined {
    return this.book.last(node)?.receivedAt;
  }

  /** Returns the latest heartbeats of these nodes, so that a new subscriber need not wait for the next ones. */
  async lastOf(nodes: readonly Address[]): Promise<AnswerOf<"heartbeats">> {
    const { self, key } = this.context;
    if (
      this.lastGossiped !== undefined &&
      nodes.includes(self) &&
      this.roster.dataOf(self) !== this.lastGossiped
    )
      this.roster.set(self, await signHeartbeat(key, this.topic, this.lastGossiped));
    return this.roster.answer(nodes);
  }

  /** Signs this node's last heartbeat, to send it to another node. */
  async ownHeartbeat(): Promise<SignedHeartbeat | undefined> {
    return this.newest && signHeartbeat(this.context.key, this.topic, this.newest);
  }

  onTwin(listener: (heartbeat: Heartbeat) => void): () => void {
    this.twinListeners.add(listener);
    return () => this.twinListeners.delete(listener);
  }

  /** Handles a heartbeat signed with this node's own key. If this daemon did not send it, a duplicate daemon is running. */
  seeOwn(data: Uint8Array): void {
    const heartbeat = decodeHeartbeat(data);
    if (heartbeat === undefined) return;
    // Earlier heartbeats may be this daemon's own, from before a restart.
    if (this.firstSentAt === undefined || heartbeat.issuedAt <= this.firstSentAt) return;
    // Ignore stale heartbeats, which may have dropped out of `sent`. Replaying one could otherwise stop an honest node.
    if (Math.abs(this.context.clock.now() - heartbeat.issuedAt) > MAX_HEARTBEAT_SKEW_MS) return;
    if (heartbeat.node !== this.context.self || this.sent.has(heartbeatIdOf(heartbeat))) return;
    this.context.count("twin_heartbeats");
    for (const listener of this.twinListeners) listener(heartbeat);
  }

  private remember(heartbeat: Heartbeat): void {
    this.firstSentAt ??= heartbeat.issuedAt;
    this.sent.set(heartbeatIdOf(heartbeat), true);
    const oldest = this.sent.keys().next().value;
    if (this.sent.size > SENT_HEARTBEAT_HISTORY_SIZE && oldest !== undefined) this.sent.delete(oldest);
  }

  private async gossip(service: GossipSub, heartbeat: Heartbeat): Promise<void> {
    this.lastGossiped = encodeHeartbeat(heartbeat);
    await service.publish(this.topic, this.lastGossiped);
  }

  private async validate(from: PeerId, message: Message): Promise<TopicValidatorResult> {
    if (message.type !== "signed" || message.data.length > MAX_HEARTBEAT_BYTES) return this.drop("rejected");
    const sender = addressOfPeer(message.from);
    if (sender === this.context.self) {
      this.seeOwn(message.data);
      return this.drop("ignored");
    }
    // A node that has just registered may be unknown here. Do not penalise it for heartbeats at the usual rate.
    const isTolerated = sender !== undefined && this.unknown.take(sender) !== undefined;
    const isDirect = from.equals(message.from) && !isTolerated;
    if (isTolerated) await this.untilKnown(sender);
    const verdict = this.book.judge(
      message.data,
      sender ?? message.key.raw,
      isDirect,
      this.context.clock.now(),
    );
    if (verdict.kind !== "accepted") return this.drop(verdict.kind);
    const { heartbeat } = verdict;
    const signed = copyHeartbeat(message);
    this.instances.remember(heartbeat, signed);
    this.roster.set(heartbeat.node, signed);
    this.received++;
    this.context.count("heartbeats_accepted");
    return TopicValidatorResult.Accept;
  }

  /** Gives the directory time to look up a new node, whose next heartbeat may be a minute away. */
  private async untilKnown(node: Address): Promise<void> {
    if (this.held >= UNKNOWN_NODE_WAIT_LIMITS.most) return;
    this.held++;
    for (
      let left = UNKNOWN_NODE_WAIT_LIMITS.seconds;
      left > 0 && this.context.directory.find(node) === undefined;
      left--
    )
      await sleep(1_000, undefined, { ref: false });
    this.held--;
  }

  private drop(kind: "ignored" | "rejected"): TopicValidatorResult {
    this.context.count(`heartbeats_${kind}`);
    return kind === "ignored" ? TopicValidatorResult.Ignore : TopicValidatorResult.Reject;
  }
}

/** Copies a heartbeat. Its fields are views into a network buffer, and would otherwise keep the whole buffer in memory. */
function copyHeartbeat({ data, sequenceNumber, signature }: SignedHeartbeat): SignedHeartbeat {
  return { data: new Uint8Array(data), sequenceNumber, signature: new Uint8Array(signature) };
}

function heartbeatIdOf(heartbeat: Heartbeat): string {
  return `${heartbeat.instanceId}:${heartbeat.seq}:${heartbeat.issuedAt}`;
}
