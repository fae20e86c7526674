import type { PeerDirectory } from "@dekuper/protocol";
import { type GossipSub, type GossipsubMessage, gossipsub, TopicValidatorResult } from "@libp2p/gossipsub";
import { createTopicScoreParams } from "@libp2p/gossipsub/score";
import { registeredNode } from "../remote.ts";

/** Maximum delay before a heartbeat is forwarded, in milliseconds. */
export const MAX_FORWARD_DELAY_MS = 400;

/** Members of the gossipsub service that its public type does not declare. */
interface GossipSubInternals {
  reportMessageValidationResult(msgId: string, source: string, result: TopicValidatorResult): void;
}

/**
 * Scores peers only on invalid messages: three within a few seconds graylist an unregistered peer. Delivery rates are
 * ignored, because the mesh is small.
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

/** Creates the gossipsub service, with a small mesh that prefers registered nodes. */
export function createRouter(topic: string, directory: PeerDirectory) {
  return gossipsub({
    globalSignaturePolicy: "StrictSign",
    // Each neighbour sends a copy of each heartbeat. Identifying copies by the signature avoids checking it again.
    fastMsgIdFn: (message) => {
      // Skip parsing the key, which costs half as much as a signature check. `from` contains the same key.
      delete message.key;
      return message.signature == null ? "" : Buffer.from(message.signature).toString("latin1");
    },
    asyncValidation: true, // Lets `passOn` decide when a message is forwarded.
    allowPublishToZeroTopicPeers: true,
    allowedTopics: [topic],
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
    gossipFactor: 0, // The default would gossip to a quarter of all peers every second.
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
      topics: { [topic]: topicScore },
      appSpecificScore: (peer) => (registeredNode(peer, directory) ? 20 : 0),
      appSpecificWeight: 1,
      IPColocationFactorWeight: 0, // Many nodes and clients share one IP address.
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

/**
 * Forwards an accepted heartbeat after a short delay. Neighbours that send it in the meantime do not get it
 * back, which saves half of all copies.
 */
export function forwardAfterDelay(service: GossipSub, { msgId, propagationSource }: GossipsubMessage): void {
  const pass = () =>
    (service as GossipSub & GossipSubInternals).reportMessageValidationResult(
      msgId,
      propagationSource.toString(),
      TopicValidatorResult.Accept,
    );
  setTimeout(pass, Math.random() * MAX_FORWARD_DELAY_MS).unref();
}
