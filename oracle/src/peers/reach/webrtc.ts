import { holdDataChannels } from "@dekuper/protocol/node";
import type { Libp2pOptions } from "libp2p";
import { filterRemoteCandidates } from "../guard/ice-candidates.ts";
import { guarded } from "../guard/transports.ts";
import { TokenBuckets } from "../limits/token-buckets.ts";
import type { PeerContext } from "../options.ts";

/** A rate limit shared by all peers, because each WebRTC connection allocates native memory before its peer is identified. */
const CONNECTION_RATE_LIMIT = { burst: 64, perSecond: 8 };

/** Loads the WebRTC transports, which need a native module. If that fails, it logs a warning and returns none. */
export async function webRtcTransports({
  webRtc,
  dialPolicy,
  log,
}: PeerContext): Promise<NonNullable<Libp2pOptions["transports"]>> {
  if (webRtc === undefined) return [];
  try {
    const [{ webRTC, webRTCDirect }, native, polyfill, { webRtcCertificateIn }] = await Promise.all([
      import("@libp2p/webrtc"),
      import("node-datachannel"),
      import("node-datachannel/polyfill"),
      import("./webrtc-certificate.ts"),
    ]);
    const certificate = await webRtcCertificateIn(webRtc.certificateFile);
    const limited = (iceServers: typeof webRtc.iceServers) => {
      const newcomers = new TokenBuckets(CONNECTION_RATE_LIMIT);
      return () => {
        if (newcomers.take("") === undefined) throw new Error("too many new WebRTC connections");
        return { iceServers };
      };
    };
    const configure = limited(webRtc.iceServers);
    const filtered = (): ReturnType<typeof configure> => {
      const configuration = configure();
      if (!dialPolicy.isLocalNetwork)
        filterRemoteCandidates(polyfill.RTCPeerConnection.prototype, configuration, (address) => {
          const isAllowed = dialPolicy.allows(address);
          // Most honest callers name a private address too.
          if (!isAllowed)
            log.debug({ address, hint: "`privatePeers` can allow it." }, "ice-candidate-refused");
          return isAllowed;
        });
      return configuration;
    };
    return [
      (components) =>
        Object.assign(webRTC({ rtcConfiguration: filtered })(components), {
          afterStop: holdDataChannels(native, polyfill),
        }),
      // Its listener needs no filter, because it only answers the sender of a packet.
      guarded(webRTCDirect({ rtcConfiguration: limited([]), certificate }), dialPolicy),
    ];
  } catch (error) {
    const hint = `Pages on https then need \`tls\`. Install the package @libp2p/webrtc, or delete ${webRtc.certificateFile} if it is damaged.`;
    log.warn({ reason: String(error), hint }, "no-webrtc");
    return [];
  }
}
