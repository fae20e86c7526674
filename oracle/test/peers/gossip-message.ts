import type { RPC } from "@libp2p/gossipsub/message";
import type { PrivateKey } from "@libp2p/interface";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { signHeartbeat, toUnsignedMessage } from "../../src/peers/gossip/signed-heartbeat.ts";

/** Signs a heartbeat, and wraps it in the message that gossipsub would send. */
export async function gossipMessageOf(
  key: PrivateKey,
  topic: string,
  data: Uint8Array,
): Promise<RPC.Message> {
  const signed = await signHeartbeat(key, topic, data);
  return { ...toUnsignedMessage(peerIdFromPrivateKey(key), topic, signed), signature: signed.signature };
}
