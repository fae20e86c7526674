import { createLinks } from "@dekuper/client";
import type { SpendingKey } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import type { PeerConnections } from "@dekuper/client/internal/peers";
import { readUserTrust } from "../storage/user-trust.ts";

/** Creates connections to the market's nodes, which enforce this browser's trust policy. */
export function browserConnections(
  { network, directory }: Market,
  key: SpendingKey | undefined,
): PeerConnections {
  const webRtc = () => import("@libp2p/webrtc");
  return createLinks({ network, key, directory, webRtc, userTrust: () => readUserTrust(network) });
}
