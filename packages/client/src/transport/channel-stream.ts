import {
  type ChannelKind,
  channelNames,
  type Deployment,
  newerThanThis,
  nodeTooOld,
  whoMustUpgrade,
} from "@dekuper/protocol";
import type { Connection, Libp2p, Stream } from "@libp2p/interface";
import { pause } from "../base/clock.ts";

/** How long to wait for a node's protocol list, in milliseconds. libp2p's identify service requests it on connecting. */
const IDENTIFY_TIMEOUT_MS = 2_000;

/** The protocol version negotiated on each connection. Proposing it first saves a round trip with older nodes. */
const negotiatedVersions = new WeakMap<Connection, string>();

/** Opens a stream in the newest version of a channel that both sides know. Throws `VERSION_UNSUPPORTED` if there is none. */
export async function openChannel(
  libp2p: Libp2p,
  connection: Connection,
  kind: ChannelKind,
  deployment: Deployment,
  signal: AbortSignal,
): Promise<Stream> {
  const isAgreed = (name: string) => Number(versionOf(name) === negotiatedVersions.get(connection));
  const names = channelNames(kind, deployment).sort((left, right) => isAgreed(right) - isAgreed(left));
  try {
    const stream = await connection.newStream(names, { signal, runOnLimitedConnection: true });
    negotiatedVersions.set(connection, versionOf(stream.protocol));
    return stream;
  } catch (error) {
    if ((error as Error).name !== "UnsupportedProtocolError") throw error;
    const tooOld = whoMustUpgrade(kind, deployment, await protocolsOf(libp2p, connection, signal));
    if (tooOld === undefined) throw error;
    throw tooOld === "node" ? nodeTooOld(`answer ${kind} requests`) : newerThanThis("The node");
  }
}

const versionOf = (name: string) => name.slice(name.lastIndexOf("/") + 1);

async function protocolsOf(
  libp2p: Libp2p,
  { remotePeer }: Connection,
  signal: AbortSignal,
): Promise<readonly string[]> {
  for (const until = Date.now() + IDENTIFY_TIMEOUT_MS; ; await pause(IDENTIFY_TIMEOUT_MS / 20, signal)) {
    const { protocols = [] } = await libp2p.peerStore.get(remotePeer).catch(() => ({ protocols: [] }));
    if (protocols.some((name) => name.startsWith("/dekuper/")) || Date.now() > until) return protocols;
  }
}
