import {
  createConnections,
  type Market,
  type PeerConnections,
  type SpendingKey,
} from "@dekuper/client/internal";
import { readUserTrust } from "../storage/user-trust.ts";

/** Creates connections to the market's nodes, which enforce this browser's trust policy. */
export function browserConnections(
  { network, directory }: Market,
  key: SpendingKey | undefined,
): PeerConnections {
  const webRtc = () => import("@libp2p/webrtc");
  return createConnections({ network, key, directory, webRtc, userTrust: () => readUserTrust(network) });
}
