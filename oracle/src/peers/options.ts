import type { Address, Deployment, DirectoryNode, PeerDirectory } from "@dekuper/protocol";
import type { PrivateKey } from "@libp2p/interface";
import type { Hex } from "viem";
import type { PeerLog } from "../base/log.ts";
import type { peerCounters } from "../base/metrics.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import type { LogStore } from "../storage/logs/log-store.ts";
import type { DialPolicy } from "./guard/policy.ts";
import type { TrustLevel, TrustLevelLimits } from "./limits/pools.ts";
import type { AccessPolicy, RequestHandlers, SessionHandlers } from "./peer.ts";
import type { TlsFiles } from "./reach/tls-certificate.ts";

export type PeerCounter = keyof typeof peerCounters;
export type IncrementPeerCounter = (counter: PeerCounter, by?: number) => void;

/** Limits on the resources that peers can use on this node. */
export interface PeerLimits extends Readonly<Record<TrustLevel, TrustLevelLimits>> {
  /** The rate limit for new inbound connections from one host. */
  readonly newConnections: { readonly burst: number; readonly perSecond: number };
  /** Maximum delay for a rate-limited request from a customer or node. Anonymous requests are refused instead of delayed. */
  readonly requestWaitMs: number;
  /** Time in which an inbound connection must finish its handshake, in milliseconds. */
  readonly handshakeMs: number;
  /** Timeout for receiving a request, in milliseconds. */
  readonly headerMs: number;
  /** Time after which an idle stream is closed, in milliseconds. */
  readonly streamIdleMs: number;
  /** Maximum number of chunks held in memory. Each is up to 8 MiB. */
  readonly partsInMemory: number;
  /** Number of registered nodes that this node dials. */
  readonly dialedNodes: number;
}
export const DEFAULT_PEER_LIMITS: PeerLimits = {
  stranger: {
    connections: { most: 256, mostOfOne: 64 },
    streams: { most: 512, mostOfOne: 64 },
    requests: { burst: 256, perSecond: 16 },
  },
  // A short job takes about a dozen requests. A full pool evicts from whoever has the most, so a large share harms nobody.
  customer: {
    connections: { most: 512, mostOfOne: 128 },
    streams: { most: 1024, mostOfOne: 512 },
    requests: { burst: 1024, perSecond: 512 },
  },
  node: {
    connections: { most: 512, mostOfOne: 8 },
    streams: { most: 512, mostOfOne: 8 },
    requests: { burst: 64, perSecond: 4 },
  },
  newConnections: { burst: 64, perSecond: 10 },
  requestWaitMs: 20_000,
  handshakeMs: 5_000,
  headerMs: 10_000,
  streamIdleMs: 30_000,
  partsInMemory: 32,
  dialedNodes: 64,
};

export interface PeerNodeOptions {
  /** The operator's key, 32 bytes. It is also the node's network identity. */
  readonly operatorPrivateKey: Hex;
  /** Multiaddrs such as `/ip4/0.0.0.0/tcp/4001` and `/ip4/0.0.0.0/tcp/4002/ws`. `/p2p-circuit` asks a relay for a slot. */
  readonly listen: readonly string[];
  /** Multiaddrs to announce besides those listened on, such as a public address behind NAT. */
  readonly announce?: readonly string[];
  /**
   * `use` says when to accept connections through relays (default `auto`: if the node has no public address).
   * `filesPerDay` is how many bytes of files this node relays for others each day (default 0).
   */
  readonly relay?: { readonly use: "auto" | "always" | "never"; readonly filesPerDay: number };
  /** Set in a lab, where the node announces this address, and `auto` uses no relays. */
  readonly labAddress?: (() => Promise<string | undefined>) | undefined;
  /** If set, the node asks the router by UPnP to forward the ports in `listen` and `tcpPorts`. */
  readonly upnp?: { readonly tcpPorts: readonly number[] } | undefined;
  /** Enables WebRTC. The certificate file is created on the first start. */
  readonly webRtc?: { readonly certificateFile: string; readonly iceServers: { urls: string }[] } | undefined;
  readonly tls?: TlsFiles | undefined;
  readonly dialPolicy: DialPolicy;
  readonly deployment: Deployment;
  /** The registered nodes. `lookUp` bypasses the cache and reads the on-chain registry. */
  readonly directory: PeerDirectory & {
    readonly lookUp: (node: Address) => Promise<DirectoryNode | undefined>;
  };
  readonly answers: RequestHandlers;
  readonly sessions: SessionHandlers;
  readonly blobStore: BlobStore;
  readonly logStore: LogStore;
  readonly readPolicy: AccessPolicy;
  readonly log: PeerLog;
  /** The source of the current time, in milliseconds. */
  readonly clock?: { now(): number };
  readonly count?: IncrementPeerCounter;
  readonly limits?: Partial<PeerLimits>;
  /** How often to dial nodes that are not connected, in milliseconds. Default: 3000. */
  readonly dialIntervalMs?: number;
  /** How often to ask a connected node for its peers, in milliseconds. Default: 30,000. */
  readonly exchangeIntervalMs?: number;
}

/** The context that the peer-to-peer components share: the options with defaults applied, and the node's identity. */
export interface PeerContext extends PeerNodeOptions {
  readonly self: Address;
  readonly key: PrivateKey;
  readonly clock: { now(): number };
  readonly count: IncrementPeerCounter;
  readonly limits: PeerLimits;
}
