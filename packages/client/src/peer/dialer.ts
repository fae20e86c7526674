import { DekuperError, type DirectoryNode, heartbeatTopic, type Network } from "@dekuper/protocol";
import type { Connection } from "@libp2p/interface";
import { webSockets } from "@libp2p/websockets";
import { type Multiaddr, multiaddr } from "@multiformats/multiaddr";
import { base58 } from "@scure/base";
import { type Hex, hexToBytes } from "viem";
import { createClientLibp2p, type TransportFactory } from "./libp2p.ts";

/** Opens connections to nodes. Each dialer has a new libp2p key, so several clients of a person can be connected at the same time. */
export type Dialer = Awaited<ReturnType<typeof startDialer>>;

/** Starts libp2p. Import this module only when needed, because it loads all of libp2p. */
export async function startDialer(
  { deployment }: Network,
  transports: readonly TransportFactory[] = [webSockets()],
) {
  const topic = heartbeatTopic(deployment.chainId, deployment.nodeRegistry);
  const libp2p = await createClientLibp2p(transports, topic);
  const dialling = new Map<string, Promise<Connection>>();

  const dial = async ({ node, multiaddrs }: DirectoryNode, id: string, signal: AbortSignal) => {
    const addresses = multiaddrs.flatMap((text) => parse(text) ?? []);
    if (addresses.length === 0)
      throw new DekuperError(
        "PEER_UNREACHABLE",
        `The node ${node} announces no address that can be dialled.`,
      );
    const connection = await libp2p.dial(addresses, { signal });
    if (connection.remotePeer.toString() === id) return connection;
    await connection.close();
    throw new DekuperError("PEER_UNREACHABLE", `Another peer answers at the address of node ${node}.`);
  };
  return {
    libp2p,
    /**
     * Returns the open connection to a node, or a new one. The node's registered key is also its libp2p key, so
     * nobody can impersonate it.
     */
    connect: async (node: DirectoryNode, signal: AbortSignal): Promise<Connection> => {
      const id = peerIdOf(node.publicKey);
      const isOpen = ({ status, remotePeer }: Connection) =>
        status === "open" && remotePeer.toString() === id;
      for (;;) {
        const open = libp2p.getConnections().find(isOpen);
        if (open !== undefined) return open;
        const others = dialling.get(id);
        if (others === undefined) break;
        await others.catch(() => undefined); // if the other caller has given up, this one dials
        signal.throwIfAborted();
      }
      const dialled = dial(node, id, signal).finally(() => dialling.delete(id));
      dialling.set(id, dialled);
      return dialled;
    },
  };
}

/**
 * A registered key as a libp2p id: the compressed key, wrapped as protobuf and as an identity multihash. libp2p would check
 * the point on the curve several times for each address that it dials; the handshake checks it anyway.
 */
export function peerIdOf(publicKey: Hex): string {
  const key = hexToBytes(publicKey);
  const isOdd = (key[63] ?? 0) % 2;
  return base58.encode(Uint8Array.of(0, 37, 8, 2, 18, 33, 2 + isOdd, ...key.subarray(0, 32)));
}

/** Removes the peer id, because only that of the registered key counts. */
function parse(text: string): Multiaddr | undefined {
  try {
    return multiaddr(text.replace(/\/p2p\/[^/]+$/, ""));
  } catch {
    return undefined;
  }
}
