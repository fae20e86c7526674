import {
  addressOfPublicKey,
  HeartbeatBook,
  heartbeatTopic,
  type Network,
  type PeerDirectory,
  type Presence,
} from "@dekuper/protocol";
import { TopicValidatorResult } from "@libp2p/gossipsub";
import type { Address } from "viem";
import { pause } from "../base/clock.ts";
import { type AskHeartbeats, HeartbeatBackfill } from "./backfill.ts";
import type { ClientLibp2p } from "./libp2p.ts";

/** Number of nodes to stay connected to. A few are enough, because each node forwards the whole market's heartbeats. */
const TARGET_CONNECTIONS = 3;
/** In a market with at most this many nodes, connect to all of them, because they may not have found each other yet. */
const SMALL_MARKET_NODES = 8;
const POLL_INTERVAL_MS = 5_000;
/** Time to wait for one node before dialling the next. */
const DIAL_STAGGER_MS = 700;
const DIAL_TIMEOUT_MS = 10_000;

/** Subscribes to a market's heartbeats. Returns a function that reports which nodes are online. */
export function hearHeartbeats(options: {
  readonly libp2p: ClientLibp2p;
  readonly network: Network;
  readonly directory: PeerDirectory;
  /** Resolves when there is a connection to the node. */
  readonly connect: (node: Address, signal: AbortSignal) => Promise<unknown>;
  readonly ask: AskHeartbeats;
  /** Stops the listener. */
  readonly stopped: AbortSignal;
}): () => ReadonlyMap<Address, Presence> {
  const { libp2p, directory, connect, stopped } = options;
  const book = new HeartbeatBook(directory);
  const topic = heartbeatTopic(options.network.deployment);
  const { pubsub } = libp2p.services;
  pubsub.topicValidators.set(topic, (from, message) => {
    if (message.type !== "signed") return TopicValidatorResult.Reject;
    const judged = book.judge(message.data, message.key.raw, from.equals(message.from), Date.now());
    if (judged.kind === "rejected") return TopicValidatorResult.Reject;
    return judged.kind === "ignored" ? TopicValidatorResult.Ignore : TopicValidatorResult.Accept;
  });
  pubsub.subscribe(topic);

  const backfill = new HeartbeatBackfill({ ...options, book, topic });
  const catchUp = () => {
    const neighbours = pubsub.getSubscribers(topic).filter((peer) => peer.type === "secp256k1");
    void backfill.from(neighbours.map(({ publicKey }) => addressOfPublicKey(publicKey.raw)));
  };
  pubsub.addEventListener("subscription-change", catchUp);

  /** Connects to random nodes, so that listening clients are spread evenly over the market. */
  const keepConnected = async () => {
    const nodes = directory
      .all()
      .filter(({ relays }) => relays === undefined) // relayed connections carry no gossip
      .map(({ node }) => ({ node, order: Math.random() }))
      .sort((left, right) => left.order - right.order);
    const wanted = nodes.length <= SMALL_MARKET_NODES ? nodes.length : TARGET_CONNECTIONS;
    for (const { node } of nodes) {
      if (stopped.aborted || libp2p.getPeers().length >= wanted) break;
      const signal = AbortSignal.any([stopped, AbortSignal.timeout(DIAL_TIMEOUT_MS)]);
      const dialled = connect(node, signal).catch(() => undefined); // a later round tries it again
      await Promise.race([dialled, new Promise((resolve) => setTimeout(resolve, DIAL_STAGGER_MS))]);
    }
    catchUp(); // the directory may have grown
    pause(POLL_INTERVAL_MS, stopped).then(keepConnected, () => undefined);
  };
  void keepConnected();
  return () => book.present(Date.now());
}
