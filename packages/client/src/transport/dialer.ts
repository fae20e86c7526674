import {
  DekuperError,
  type DirectoryNode,
  dialAddress,
  heartbeatTopic,
  type Network,
  rtcConfigurationOf,
} from "@dekuper/protocol";
import { circuitRelayTransport } from "@libp2p/circuit-relay-v2";
import type { Connection } from "@libp2p/interface";
import { webSockets } from "@libp2p/websockets";
import { type Multiaddr, multiaddr } from "@multiformats/multiaddr";
import { base58 } from "@scure/base";
import { type Address, type Hex, hexToBytes } from "viem";
import { type LabGuard, permittedAddresses } from "./lab-guard.ts";
import { type ClientLibp2p, createClientLibp2p, type TransportFactory } from "./libp2p.ts";
import { PROXY_FAILED } from "./retries.ts";
import { type LoadWebRtc, webRtcTransports } from "./webrtc.ts";

/** Finds a relay in the registry. */
type RelayLookup = (node: Address) => Promise<DirectoryNode | undefined>;

export interface DialerOptions {
  readonly network: Network;
  readonly lookUp: RelayLookup;
  /** Default: the transports that work in browsers. */
  readonly transports?: readonly TransportFactory[] | undefined;
  readonly webRtc?: LoadWebRtc | undefined;
  /** Outside a lab, every address is dialled. */
  readonly labGuard?: LabGuard | undefined;
}

/** Starts libp2p. Import this module only when needed, because it loads all of libp2p. */
export async function startDialer({
  network,
  lookUp,
  transports,
  webRtc,
  labGuard,
}: DialerOptions): Promise<Dialer> {
  const rtcConfiguration = rtcConfigurationOf(network);
  const all = [
    ...(transports ?? [webSockets()]),
    ...(webRtc ? webRtcTransports(webRtc, { rtcConfiguration }, transports === undefined) : []),
    circuitRelayTransport(),
  ];
  return new Dialer(await createClientLibp2p(all, heartbeatTopic(network.deployment)), lookUp, labGuard);
}

/**
 * Opens connections to nodes. Each dialer generates its own libp2p key, so one user can have several clients connected at
 * once. A node's registered key is also its libp2p key, so nobody can impersonate the node, not even its relay.
 */
export class Dialer {
  readonly libp2p: ClientLibp2p;
  private readonly lookUp: RelayLookup;
  private readonly labGuard: LabGuard | undefined;
  private readonly dialling = new Map<string, Promise<Connection>>();
  /** Connections reserved for file transfers. Requests avoid them, so that they do not queue behind files. */
  private readonly forFiles = new WeakSet<Connection>();

  constructor(libp2p: ClientLibp2p, lookUp: RelayLookup, labGuard?: LabGuard) {
    this.libp2p = libp2p;
    this.lookUp = lookUp;
    this.labGuard = labGuard;
  }

  /**
   * Returns an open connection to a node, preferring a direct one. If there is none, dials the node and its relays in
   * parallel.
   */
  async connect(node: DirectoryNode, signal: AbortSignal): Promise<Connection> {
    const id = peerIdOf(node.publicKey);
    const isOpen = (connection: Connection) =>
      connection.status === "open" &&
      connection.remotePeer.toString() === id &&
      !this.forFiles.has(connection);
    for (;;) {
      const open = this.libp2p.getConnections().filter(isOpen);
      const best = open.find(({ direct }) => direct) ?? open[0];
      if (best !== undefined) return best;
      const others = this.dialling.get(id);
      if (others === undefined) break;
      await others.catch(() => undefined); // if the other caller's dial fails, start our own
      signal.throwIfAborted();
    }
    const relayed = (node.relays ?? []).map((relay) => this.circuit(node, relay, signal));
    const dialled = Promise.any([this.dial(node, id, signal), ...relayed])
      .catch(({ errors }: AggregateError) => Promise.reject(errors.at(-1)))
      .finally(() => this.dialling.delete(id));
    this.dialling.set(id, dialled);
    return dialled;
  }

  /** Opens a dedicated connection for file transfers through a relay. */
  async relayFiles(node: DirectoryNode, relay: Address, signal: AbortSignal): Promise<Connection> {
    const connection = await this.circuit(node, relay, signal);
    this.forFiles.add(connection);
    return connection;
  }

  /** Opens a connection for file transfers by WebRTC hole punching. The peers exchange their addresses over `relayed`. */
  async punch(relayed: Connection, signal: AbortSignal): Promise<Connection> {
    const address = relayed.remoteAddr.decapsulate("/p2p-circuit");
    const connection = await this.libp2p.dial(
      address.encapsulate(`/p2p-circuit/webrtc/p2p/${relayed.remotePeer}`),
      { signal, force: true },
    );
    this.forFiles.add(connection);
    return connection;
  }

  private async dial(
    { node, multiaddrs }: DirectoryNode,
    id: string,
    signal: AbortSignal,
  ): Promise<Connection> {
    const permitted = this.labGuard
      ? await permittedAddresses({ node, multiaddrs }, this.labGuard)
      : multiaddrs;
    const addresses = permitted.flatMap((text) => parseNodeAddress(text, id) ?? []);
    if (addresses.length === 0)
      throw new DekuperError(
        "PEER_UNREACHABLE",
        `The node ${node} announces no address that can be dialled.`,
      );
    let ofProxy: unknown;
    const onProgress = ({ type, detail }: { type: string; detail: unknown }) => {
      if (type === PROXY_FAILED) ofProxy ??= detail;
    };
    const connection = await this.libp2p
      .dial(addresses, { signal, onProgress })
      .catch((error: unknown) => Promise.reject(ofProxy ?? error));
    if (connection.remotePeer.toString() === id) return connection;
    await connection.close();
    throw new DekuperError("PEER_UNREACHABLE", `Another peer answers at the address of node ${node}.`);
  }

  private async circuit(node: DirectoryNode, relay: Address, signal: AbortSignal): Promise<Connection> {
    const via = await this.lookUp(relay);
    if (via === undefined || via.node === node.node)
      throw new DekuperError("PEER_UNREACHABLE", `The relay of node ${node.node} is not on the market.`);
    const { remotePeer } = await this.connect({ ...via, relays: [] }, signal);
    const address = multiaddr(`/p2p/${remotePeer}/p2p-circuit/p2p/${peerIdOf(node.publicKey)}`);
    return this.libp2p.dial(address, { signal, force: true });
  }
}

/**
 * Converts a registered public key to a libp2p peer id: the compressed key, wrapped in protobuf and an identity multihash.
 * This is done by hand because libp2p would validate the curve point several times per dialled address, and the handshake
 * validates it anyway.
 */
export function peerIdOf(publicKey: Hex): string {
  const key = hexToBytes(publicKey);
  const isOdd = (key[63] ?? 0) % 2;
  return base58.encode(Uint8Array.of(0, 37, 8, 2, 18, 33, 2 + isOdd, ...key.subarray(0, 32)));
}

/**
 * Parses an announced address without trusting the peer id in it. A relayed address gets `id`, that of the registered key.
 * A direct address needs no id, because the handshake reveals it.
 */
function parseNodeAddress(text: string, id: string): Multiaddr | undefined {
  try {
    return multiaddr(
      text.includes("/p2p-circuit") ? dialAddress(text, id) : text.replace(/\/p2p\/[^/]+$/, ""),
    );
  } catch {
    return undefined;
  }
}
