import { channelName, type MarketId, protocolOfNames } from "./channel-names.ts";
import type { ChannelKind } from "./channels.ts";
import { PROTOCOL } from "./protocol-number.ts";
import { nodeTooOld, protocolMismatch } from "./version-errors.ts";

/** How long to wait for the names that a node serves, in milliseconds. libp2p's identify service requests them on connecting. */
const IDENTIFY_TIMEOUT_MS = 5_000;
const IDENTIFY_POLL_MS = 50;

/** What opening a channel needs of libp2p. */
interface ChannelOpener<Peer, Stream> {
  readonly peer: Peer;
  readonly peerStore: { get(peer: Peer): Promise<{ readonly protocols: readonly string[] }> };
  newStream(name: string): Promise<Stream>;
}

/**
 * Opens a stream on one of a node's channels. If the node does not serve it, this throws `VERSION_UNSUPPORTED` with the side
 * that must upgrade, and nothing has been sent. Otherwise it throws libp2p's errors.
 */
export async function openChannel<Peer, Stream>(
  { peer, peerStore, newStream }: ChannelOpener<Peer, Stream>,
  kind: ChannelKind,
  market: MarketId,
  signal: AbortSignal,
): Promise<Stream> {
  const name = channelName(kind, market);
  try {
    return await newStream(name);
  } catch (error) {
    if ((error as Error).name !== "UnsupportedProtocolError") throw error;
    for (const until = Date.now() + IDENTIFY_TIMEOUT_MS; Date.now() < until && !signal.aborted;) {
      const { protocols } = await peerStore.get(peer).catch(() => ({ protocols: [] as readonly string[] }));
      // A list with the refused name dates from before the node was upgraded.
      const protocol = protocols.includes(name) ? undefined : protocolOfNames(protocols, market);
      if (protocol === PROTOCOL) throw nodeTooOld(`answer ${kind} requests`);
      if (protocol !== undefined) throw protocolMismatch("node", protocol);
      await new Promise((resolve) => setTimeout(resolve, IDENTIFY_POLL_MS));
    }
    throw error;
  }
}
