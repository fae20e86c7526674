import {
  decodeHeartbeat,
  encodeHeartbeat,
  type Heartbeat,
  HeartbeatBook,
  heartbeatTopic,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
  type Presence,
} from "@dekuper/protocol";
import {
  type GossipSub,
  type GossipsubMessage,
  gossipsub,
  type Message,
  TopicValidatorResult,
} from "@libp2p/gossipsub";
import { createTopicScoreParams } from "@libp2p/gossipsub/score";
import type { PeerId } from "@libp2p/interface";
import type { Address } from "viem";
import { TokenBuckets } from "../limits/token-buckets.ts";
import type { PeerContext } from "../options.ts";
import { addressOfPeer, registeredNode } from "../remote.ts";
import { InstanceWitness } from "./instance-witness.ts";
import { type SignedHeartbeat, signHeartbeat } from "./signed-heartbeat.ts";

/** Number of own heartbeats to remember, to distinguish them from those of a second daemon. */
const REMEMBERED = 256;

/** Maximum delay before a heartbeat is forwarded, in milliseconds. */
const PASS_ON_MS = 400;

/** The method that `asyncValidation` requires. Gossipsub's type lacks it. */
interface Reporting {
  reportMessageValidationResult(msgId: string, source: string, result: TopicValidatorResult): void;
}

type GossipContext = Pick<PeerContext, "self" | "key" | "deployment" | "directory" | "clock" | "count">;

/** Sends and receives heartbeats over gossipsub, and detects a second daemon with this node's key. */
export class HeartbeatGossip {
  private readonly context: GossipContext;
  readonly topic: string;
  received = 0;
  private readonly book: HeartbeatBook;
  private readonly twinListeners = new Set<(heartbeat: Heartbeat) => void>();
  private readonly sent = new Map<string, true>();
  private firstSentAt: number | undefined;
  private lastSent: Uint8Array | undefined;
  /** Rate limit for heartbeats of unknown nodes: twice the usual rate. */
  private readonly unknown = new TokenBuckets({ burst: 16, perSecond: 1 });
  readonly witness: InstanceWitness;

  constructor(context: GossipContext) {
    this.context = context;
    this.book = new HeartbeatBook(context.directory);
    this.topic = heartbeatTopic(context.deployment.chainId, context.deployment.nodeRegistry);
    this.witness = new InstanceWitness(this.topic, context.clock);
  }

  /** Creates the libp2p service: a limited mesh that prefers registered peers. */
  service() {
    return gossipsub({
      globalSignaturePolicy: "StrictSign",
      // Each neighbour sends a copy of each heartbeat. Identifying copies by the signature avoids checking it again.
      fastMsgIdFn: (message) => {
        // `from` contains the same key. Parsing a key takes half as long as checking a signature.
        delete message.key;
        return message.signature == null ? "" : Buffer.from(message.signature).toString("latin1");
      },
      asyncValidation: true, // see `passOn`
      allowPublishToZeroTopicPeers: true,
      allowedTopics: [this.topic],
      emitSelf: false,
      fallbackToFloodsub: false,
      floodPublish: true, // send our own heartbeat to all peers, not only to those in the mesh
      doPX: false, // addresses come from the registry and the peers channel
      // A small mesh is enough, because the next heartbeat comes soon, and gossip announces missed ones.
      D: 3,
      Dlo: 2,
      Dhi: 5,
      Dscore: 2,
      Dout: 1,
      Dlazy: 3,
      maxInboundDataLength: 64 * 1024,
      maxOutboundBufferSize: 1024 * 1024,
      maxTopicBytesPerPeer: 16 * 1024,
      decodeRpcLimits: {
        maxSubscriptions: 8,
        maxMessages: 64,
        maxIhaveMessageIDs: 2048,
        maxIwantMessageIDs: 2048,
        maxIdontwantMessageIDs: 2048,
        maxControlMessages: 64,
        maxPeerInfos: 0,
      },
      scoreParams: {
        topics: { [this.topic]: topicScore },
        appSpecificScore: (peer) => (registeredNode(peer, this.context.directory) ? 20 : 0),
        appSpecificWeight: 1,
        IPColocationFactorWeight: 0, // many nodes and clients stand behind one address
        behaviourPenaltyWeight: -10,
        behaviourPenaltyThreshold: 6,
        behaviourPenaltyDecay: 0.9,
        decayInterval: 1000,
        decayToZero: 0.01,
        retainScore: 600_000,
      },
      scoreThresholds: {
        gossipThreshold: -20,
        publishThreshold: -40,
        graylistThreshold: -80,
        acceptPXThreshold: 1000,
        opportunisticGraftThreshold: 2,
      },
    });
  }

  /** Joins the topic once libp2p runs. */
  attach(service: GossipSub): void {
    service.topicValidators.set(this.topic, (from, message) => this.validate(from, message));
    service.addEventListener("gossipsub:message", ({ detail }) => this.passOn(service, detail));
    service.subscribe(this.topic);
  }

  async publish(service: GossipSub, heartbeat: Heartbeat): Promise<void> {
    this.firstSentAt ??= heartbeat.issuedAt;
    this.sent.set(markOf(heartbeat), true);
    const oldest = this.sent.keys().next().value;
    if (this.sent.size > REMEMBERED && oldest !== undefined) this.sent.delete(oldest);
    this.lastSent = encodeHeartbeat(heartbeat);
    await service.publish(this.topic, this.lastSent);
  }

  presence(): ReadonlyMap<Address, Presence> {
    return this.book.present(this.context.clock.now());
  }

  /** Signs this node's last heartbeat, to send it to another node. */
  async ownHeartbeat(): Promise<SignedHeartbeat | undefined> {
    return this.lastSent && signHeartbeat(this.context.key, this.topic, this.lastSent);
  }

  onTwin(listener: (heartbeat: Heartbeat) => void): () => void {
    this.twinListeners.add(listener);
    return () => this.twinListeners.delete(listener);
  }

  /** Handles a heartbeat with this node's own key. If this daemon did not send it, another one did. */
  seeOwn(data: Uint8Array): void {
    const heartbeat = decodeHeartbeat(data);
    if (heartbeat === undefined) return;
    // Older ones may be from this node before a restart.
    if (this.firstSentAt === undefined || heartbeat.issuedAt <= this.firstSentAt) return;
    // Ignore older ones that are no longer remembered. Otherwise anybody could replay them and stop an honest node.
    if (Math.abs(this.context.clock.now() - heartbeat.issuedAt) > MAX_HEARTBEAT_SKEW_MS) return;
    if (heartbeat.node !== this.context.self || this.sent.has(markOf(heartbeat))) return;
    this.context.count("twin_heartbeats");
    for (const listener of this.twinListeners) listener(heartbeat);
  }

  /**
   * Forwards an accepted heartbeat after a short delay. Neighbours that send it in the meantime do not get it
   * back, which saves half of all copies.
   */
  private passOn(service: GossipSub, { msgId, propagationSource }: GossipsubMessage): void {
    const pass = () =>
      (service as GossipSub & Reporting).reportMessageValidationResult(
        msgId,
        propagationSource.toString(),
        TopicValidatorResult.Accept,
      );
    setTimeout(pass, Math.random() * PASS_ON_MS).unref();
  }

  private validate(from: PeerId, message: Message): TopicValidatorResult {
    if (message.type !== "signed" || message.data.length > MAX_HEARTBEAT_BYTES) return this.drop("rejected");
    const sender = addressOfPeer(message.from);
    if (sender === this.context.self) {
      this.seeOwn(message.data);
      return this.drop("ignored");
    }
    // A node that has just registered may be unknown here. Do not penalise it for heartbeats at the usual rate.
    const isTolerated = sender !== undefined && this.unknown.take(sender) !== undefined;
    const isDirect = from.equals(message.from) && !isTolerated;
    const now = this.context.clock.now();
    const verdict = this.book.judge(message.data, sender ?? message.key.raw, isDirect, now);
    if (verdict.kind !== "accepted") return this.drop(verdict.kind);
    this.received++;
    this.context.count("heartbeats_accepted");
    this.witness.remember(verdict.heartbeat, message);
    return TopicValidatorResult.Accept;
  }

  private drop(kind: "ignored" | "rejected"): TopicValidatorResult {
    this.context.count(`heartbeats_${kind}`);
    return kind === "ignored" ? TopicValidatorResult.Ignore : TopicValidatorResult.Reject;
  }
}

/**
 * Scores peers only by wrong messages: three within a few seconds greylist a stranger. Ignores delivery
 * rates, because the mesh is small.
 */
const topicScore = createTopicScoreParams({
  topicWeight: 1,
  timeInMeshWeight: 0,
  firstMessageDeliveriesWeight: 0,
  meshMessageDeliveriesWeight: 0,
  meshFailurePenaltyWeight: 0,
  invalidMessageDeliveriesWeight: -10,
  invalidMessageDeliveriesDecay: 0.97,
});

function markOf(heartbeat: Heartbeat): string {
  return `${heartbeat.instanceId}:${heartbeat.seq}:${heartbeat.issuedAt}`;
}
