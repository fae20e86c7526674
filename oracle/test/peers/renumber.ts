import { type ChannelKind, channelName, channels, type Deployment, PROTOCOL } from "@dekuper/protocol";
import type { Libp2p, StreamHandlerRecord } from "@libp2p/interface";
import type { PeerNode } from "../../src/peers/peer-node.ts";

interface Internals {
  readonly running: Libp2p & {
    readonly components: { readonly registrar: { getHandler(name: string): StreamHandlerRecord } };
  };
}

/** Makes a started node serve its channels under another protocol number. Its connections break, as in an upgrade. */
export async function renumber(
  peer: PeerNode,
  deployment: Deployment,
  protocol: number,
  from = PROTOCOL,
): Promise<void> {
  const libp2p = (peer as unknown as Internals).running;
  for (const kind of Object.keys(channels) as ChannelKind[]) {
    const name = channelName(kind, deployment, from);
    const { handler, options } = libp2p.components.registrar.getHandler(name);
    await libp2p.unhandle(name);
    await libp2p.handle(channelName(kind, deployment, protocol), handler, options);
  }
  for (const connection of libp2p.getConnections()) connection.abort(new Error("upgraded"));
}
