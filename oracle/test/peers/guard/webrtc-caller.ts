import { circuitRelayTransport } from "@libp2p/circuit-relay-v2";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { webRTC, webRTCDirect } from "@libp2p/webrtc";
import { yamux } from "@libp2p/yamux";
import { createLibp2p, type Libp2p } from "libp2p";
import { PATIENT_MS, started } from "../network.ts";

/** Starts a peer with libp2p's own WebRTC transports, and without STUN servers. */
export async function startWebRtcCaller(): Promise<Libp2p> {
  const options = { rtcConfiguration: { iceServers: [] } };
  const caller = await createLibp2p({
    transports: [tcp(), circuitRelayTransport(), webRTC(options), webRTCDirect(options)],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionManager: { addressDialTimeout: PATIENT_MS },
    services: { identify: identify() },
  });
  started.push(caller);
  return caller;
}
