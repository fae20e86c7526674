import { RPC } from "@libp2p/gossipsub/message";
import type { PeerId, PrivateKey } from "@libp2p/interface";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";

/** A heartbeat with its gossipsub signature (StrictSign), which proves who sent it. */
export interface SignedHeartbeat {
  readonly data: Uint8Array;
  readonly sequenceNumber: bigint;
  readonly signature: Uint8Array;
}

const PUBSUB_SIGNING_PREFIX = new TextEncoder().encode("libp2p-pubsub:");

/** Signs a heartbeat in gossipsub's format, so that it can be sent directly to a peer. */
export async function signHeartbeat(
  key: PrivateKey,
  topic: string,
  data: Uint8Array,
): Promise<SignedHeartbeat> {
  const sequenceNumber = crypto.getRandomValues(new BigUint64Array(1))[0] ?? 0n;
  const message = { data, sequenceNumber };
  return { ...message, signature: await key.sign(signedBytes(peerIdFromPrivateKey(key), topic, message)) };
}

/** Whether the peer signed this message on this topic (libp2p pubsub specification, message signing). */
export async function isSignedBy(peer: PeerId, topic: string, message: SignedHeartbeat): Promise<boolean> {
  if (peer.type !== "secp256k1") return false;
  return peer.publicKey.verify(signedBytes(peer, topic, message), message.signature);
}

type UnsignedHeartbeat = Omit<SignedHeartbeat, "signature">;

function signedBytes(from: PeerId, topic: string, message: UnsignedHeartbeat): Uint8Array {
  return Buffer.concat([PUBSUB_SIGNING_PREFIX, RPC.Message.encode(toUnsignedMessage(from, topic, message))]);
}

/** Returns the gossipsub message that a signature covers. */
export function toUnsignedMessage(
  from: PeerId,
  topic: string,
  { data, sequenceNumber }: UnsignedHeartbeat,
): RPC.Message {
  const seqno = new Uint8Array(8);
  new DataView(seqno.buffer).setBigUint64(0, sequenceNumber);
  return { from: from.toMultihash().bytes, data, seqno, topic };
}
