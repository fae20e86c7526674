/**
 * Applies the dial policy to WebRTC, which sends STUN probes to every ICE candidate that the other side names. A consumer in
 * the node's own network still connects: it probes the node, which answers to where the probe came from.
 */

interface PeerConnection {
  getConfiguration(): object;
  addIceCandidate(init?: { candidate?: string; sdpMid?: string | null } | null): Promise<void>;
  setRemoteDescription(description: { type: string; sdp?: string }): Promise<void>;
}

type AddressFilter = (address: string) => boolean;

/** The mandatory fields of a UDP candidate (RFC 8839). It is this strict so that the native parser finds the same address. */
const CANDIDATE = /^(?:a=)?candidate:[\w+/]{1,32} \d{1,3} udp \d{1,10} ([\da-f.:]+) \d{1,5} typ [a-z]{1,16}/i;

const filters = new WeakMap<object, AddressFilter>();
const patchedPrototypes = new WeakSet<PeerConnection>();

/**
 * Filters the remote candidates of the connection that gets this `configuration`. libp2p creates its connections itself and
 * has no hook for this, so their prototype is patched.
 */
export function filterRemoteCandidates(
  prototype: PeerConnection,
  configuration: object,
  allows: AddressFilter,
): void {
  filters.set(configuration, allows);
  if (patchedPrototypes.has(prototype)) return;
  patchedPrototypes.add(prototype);
  const { addIceCandidate, setRemoteDescription } = prototype;
  prototype.addIceCandidate = async function (init) {
    const filter = filters.get(this.getConfiguration());
    if (filter === undefined) return addIceCandidate.call(this, init);
    const candidate = allowedCandidate(init?.candidate ?? "", filter);
    if (candidate !== undefined) await addIceCandidate.call(this, { candidate, sdpMid: init?.sdpMid ?? "0" });
  };
  prototype.setRemoteDescription = async function (description) {
    const filter = filters.get(this.getConfiguration());
    if (filter === undefined) return setRemoteDescription.call(this, description);
    // This also drops `end-of-candidates`, so that a connection without any still waits for the other side's probes.
    const lines = (description.sdp ?? "")
      .split(/[\r\n]+/)
      .flatMap((line) => (/candidate/i.test(line) ? (allowedCandidate(line, filter) ?? []) : line));
    return setRemoteDescription.call(this, { type: description.type, sdp: lines.join("\r\n") });
  };
}

/** Returns the checked part of a candidate. One with a host name is dropped, because the native library would resolve it. */
function allowedCandidate(text: string, allows: AddressFilter): string | undefined {
  const [candidate, address] = CANDIDATE.exec(text) ?? [];
  return address !== undefined && allows(address) ? candidate : undefined;
}
