import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type DirectoryNode,
  HEARTBEAT_INTERVAL_MS,
  type Network,
  registryPublicKey,
} from "@dekuper/protocol";
import { DialPolicy } from "../oracle/src/peers/guard/policy.ts";
import type { PeerNode } from "../oracle/src/peers/peer-node.ts";
import { createPeerNode } from "../oracle/src/peers/peer-node.ts";
import type { RegisteredNode } from "./registered-nodes.ts";

/** Nodes on the peer network that do nothing but send heartbeats. */
export class HeartbeatCrowd {
  readonly #peers: PeerNode[] = [];
  readonly #nodes: readonly RegisteredNode[];
  #timer: NodeJS.Timeout | undefined;

  /** `daemon` is dialled by all of them, and they know each other. */
  constructor(network: Network, nodes: readonly RegisteredNode[], daemon: DirectoryNode) {
    this.#nodes = nodes;
    const known = new Map<string, DirectoryNode>([[daemon.node, daemon]]);
    for (const { account } of nodes) {
      const publicKey = registryPublicKey(account.publicKey);
      known.set(account.address, { node: account.address, publicKey, multiaddrs: [] });
    }
    const silent = () => undefined;
    for (const { key } of nodes) {
      const peer = createPeerNode({
        dialPolicy: new DialPolicy({ isLocalNetwork: true }),
        operatorPrivateKey: key,
        listen: ["/ip4/127.0.0.1/tcp/0"],
        deployment: network.deployment,
        directory: {
          find: (node) => known.get(node),
          lookUp: async () => undefined,
          all: () => [...known.values()],
        },
        log: { debug: silent, info: silent, warn: silent },
        // Nobody asks these nodes for anything.
        answers: {} as never,
        sessions: {} as never,
        blobStore: {} as never,
        logStore: {} as never,
        readPolicy: {} as never,
      });
      this.#peers.push(peer);
    }
  }

  /** Connects all of them with the daemon. */
  async start(): Promise<void> {
    await Promise.all(this.#peers.map((peer) => peer.start()));
    while (this.#peers.some((peer) => peer.connectedNodes().length === 0)) await sleep(200);
  }

  /** Lets all of them send heartbeats, at the usual pace. */
  beat(): void {
    const instanceId = randomBytes(16).toString("hex");
    let seq = 0;
    this.#timer = setInterval(() => {
      seq++;
      this.#peers.forEach((peer, index) => {
        const node = this.#nodes[index]?.account.address ?? "0x";
        const beat = {
          version: 1,
          node,
          instanceId,
          seq,
          issuedAt: Date.now(),
          freeGpus: 8,
          leases: 0,
        } as const;
        peer.publishHeartbeat(beat).catch(() => undefined);
      });
    }, HEARTBEAT_INTERVAL_MS);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#peers.map((peer) => peer.stop()));
  }
}
