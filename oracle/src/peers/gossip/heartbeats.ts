/**
 * Heartbeats tell the market that a node is alive and how busy it is. They use two gossipsub topics. On the `paced` topic,
 * nodes send less often as the market grows. The `released` topic is the legacy one, on which Dekuper 0.1.0 expects a
 * heartbeat every two seconds, and nodes send on it only while such a peer is listening.
 */

import { setTimeout as sleep } from "node:timers/promises";
import {
  type AnswerOf,
  decodeHeartbeat,
  encodeHeartbeat,
  encodePacedHeartbeat,
  type Heartbeat,
  HeartbeatBook,
  type HeartbeatTopics,
  heartbeatTopics,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
  type Presence,
  presentIn,
} from "@dekuper/protocol";
import { type GossipSub, type Message, TopicValidatorResult } from "@libp2p/gossipsub";
import type { PeerId } from "@libp2p/interface";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import type { Address } from "viem";
import { TokenBuckets } from "../limits/token-buckets.ts";
import type { PeerContext } from "../options.ts";
import { addressOfPeer } from "../remote.ts";
import { DaemonInstanceTracker } from "./instance-tracker.ts";
import { HeartbeatThrottle } from "./pace.ts";
import { HeartbeatCache } from "./roster.ts";
import { createRouter, forwardAfterDelay, sendToPeers, subscribersOf } from "./router.ts";
import { type SignedHeartbeat, signHeartbeat, toGossipMessage } from "./signed-heartbeat.ts";

/** Number of sent heartbeats to remember, to tell them from those of a second daemon with the same key. */
const SENT_HEARTBEAT_HISTORY_SIZE = 256;
/** How long nodes keep sending legacy (Dekuper 0.1.0) heartbeats after the last legacy peer has left. */
const LEGACY_HEARTBEAT_GRACE_MS = 60_000;
/** How many heartbeats from unknown nodes may wait for a registry lookup, and for how long. */
const UNKNOWN_NODE_WAIT_LIMITS = { most: 256, seconds: 12 };
/** How long to wait at shutdown for the final heartbeat to be sent. */
const FINAL_HEARTBEAT_FLUSH_MS = 200;

type GossipContext = Pick<
  PeerContext,
  "self" | "key" | "deployment" | "directory" | "clock" | "count" | "limits"
>;

/** Sends and receives heartbeats over gossipsub, and detects a second daemon with this node's key. */
export class HeartbeatGossip {
  private readonly context: GossipContext;
  readonly topics: HeartbeatTopics;
  received = 0;
  private readonly books: Readonly<Record<keyof HeartbeatTopics, HeartbeatBook>>;
  private readonly pace = new HeartbeatThrottle();
  private readonly roster = new HeartbeatCache();
  private readonly twinListeners = new Set<(heartbeat: Heartbeat) => void>();
  private readonly sent = new Map<string, true>();
  private firstSentAt: number | undefined;
  private lastSent: Uint8Array | undefined;
  private lastPaced: Uint8Array | undefined;
  /** When a connected peer was last seen to subscribe only to the legacy topic. */
  private releasedPeerAt = Number.NEGATIVE_INFINITY;
  /** Whether the market has too many nodes for all of them to send legacy heartbeats. */
  private isLarge = false;
  private held = 0;
  /** Rate limit for heartbeats of unknown nodes: twice the usual rate of both topics. */
  private readonly unknown = new TokenBuckets({ burst: 16, perSecond: 2 });
  readonly instances: DaemonInstanceTracker;

  constructor(context: GossipContext) {
    const { directory, deployment, clock } = context;
    this.context = context;
    this.books = { paced: new HeartbeatBook(directory), released: new HeartbeatBook(directory) };
    this.topics = heartbeatTopics(deployment);
    this.instances = new DaemonInstanceTracker(this.topics.released, clock);
  }

  service() {
    return createRouter(Object.values(this.topics), this.context.directory);
  }

  /** Subscribes to the heartbeat topics. Call it after libp2p has started. */
  attach(service: GossipSub): void {
    service.addEventListener("gossipsub:message", ({ detail }) => forwardAfterDelay(service, detail));
    for (const topic of Object.values(this.topics)) {
      service.topicValidators.set(topic, (from, message) => this.validate(from, message));
      service.subscribe(topic);
    }
  }

  /** Publishes the heartbeat on each topic where one is due. Call it every two seconds. */
  async publish(service: GossipSub, heartbeat: Heartbeat): Promise<void> {
    const { key, clock, limits } = this.context;
    const { paced, released } = this.topics;
    const data = encodeHeartbeat(heartbeat);
    this.remember(heartbeat);
    this.lastSent = data;
    const others = [...this.presence().values()];
    const current = subscribersOf(service, paced);
    const releasedPeers = [...subscribersOf(service, released)].filter((peer) => !current.has(peer));
    if (releasedPeers.length > 0) this.releasedPeerAt = clock.now();
    this.isLarge = others.length >= limits.releasedBeatNodes;
    const hasReleasedPeer = !this.isLarge && clock.now() - this.releasedPeerAt < LEGACY_HEARTBEAT_GRACE_MS;

    const due = this.pace.next(
      { ...heartbeat, ...(hasReleasedPeer && { hasReleasedPeer }) },
      others.length + 1,
    );
    if (due !== undefined) await this.publishPaced(service, due);
    if (hasReleasedPeer || (!this.isLarge && this.hearsOfReleasedPeer()))
      await service.publish(released, data);
    else if (releasedPeers.length > 0) {
      const signed = await signHeartbeat(key, released, data);
      sendToPeers(service, releasedPeers, toGossipMessage(peerIdFromPrivateKey(key), released, signed));
    }
  }

  /** Sends a final heartbeat with a short interval, so that peers soon notice that this node has stopped. */
  async leave(service: GossipSub): Promise<void> {
    const last = this.pace.farewell(Date.now());
    if (last === undefined) return;
    this.remember(last);
    await this.publishPaced(service, last);
    await sleep(FINAL_HEARTBEAT_FLUSH_MS);
  }

  presence(): ReadonlyMap<Address, Presence> {
    return presentIn(Object.values(this.books), this.context.clock.now());
  }

  /** Returns when a node's last heartbeat arrived, however long ago, in Unix milliseconds. */
  lastHeardAt(node: Address): number | undefined {
    const times = Object.values(this.books).flatMap((book) => book.last(node)?.receivedAt ?? []);
    return times.length === 0 ? undefined : Math.max(...times);
  }

  /** Returns the latest heartbeats of these nodes, so that a new subscriber need not wait for the next ones. */
  async lastOf(nodes: readonly Address[]): Promise<AnswerOf<"heartbeats">> {
    const { self, key } = this.context;
    if (this.lastPaced !== undefined && nodes.includes(self) && this.roster.dataOf(self) !== this.lastPaced)
      this.roster.set(self, await signHeartbeat(key, this.topics.paced, this.lastPaced));
    return this.roster.answer(nodes);
  }

  /** Signs this node's last heartbeat, to send it to another node. */
  async ownHeartbeat(): Promise<SignedHeartbeat | undefined> {
    return this.lastSent && signHeartbeat(this.context.key, this.topics.released, this.lastSent);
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

  private async publishPaced(service: GossipSub, heartbeat: Heartbeat): Promise<void> {
    this.lastPaced = encodePacedHeartbeat(heartbeat);
    await service.publish(this.topics.paced, this.lastPaced);
  }

  private hearsOfReleasedPeer(): boolean {
    const present = this.books.paced.present(this.context.clock.now());
    return [...present.values()].some(({ heartbeat }) => heartbeat.hasReleasedPeer);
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
    const isPaced = message.topic === this.topics.paced;
    if (isPaced && isTolerated) await this.untilKnown(sender);
    const book = isPaced ? this.books.paced : this.books.released;
    const verdict = book.judge(message.data, sender ?? message.key.raw, isDirect, this.context.clock.now());
    if (verdict.kind !== "accepted") return this.drop(verdict.kind);
    const { heartbeat } = verdict;
    const signed = copyHeartbeat(message);
    this.instances.remember(heartbeat, signed);
    if (isPaced) this.roster.set(heartbeat.node, signed);
    else if (this.isLarge && this.isPacing(heartbeat)) return this.drop("ignored");
    this.received++;
    this.context.count("heartbeats_accepted");
    return TopicValidatorResult.Accept;
  }

  /** Tells whether the sender also publishes on the paced topic. If so, its legacy heartbeats are only for its direct peers. */
  private isPacing({ node, instanceId }: Heartbeat): boolean {
    return this.books.paced.find(node, this.context.clock.now())?.heartbeat.instanceId === instanceId;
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
