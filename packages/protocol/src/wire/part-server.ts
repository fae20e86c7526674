/** A chunk server's endpoint and credentials: the response of the `parts` channel, plus the host of the libp2p connection. */
export interface PartServerWay {
  readonly host: string;
  readonly port: number;
  readonly identity: string;
  /** With `identity`, the bearer ticket. */
  readonly key: string;
  /** The server's certificate, as DER in base64. */
  readonly certificate: string;
}

/** Returns the host of a libp2p multiaddr, given its components, or undefined if the address goes through a relay. */
export function directHost(
  parts: readonly { readonly name: string; readonly value?: string | undefined }[],
): string | undefined {
  if (parts.some(({ name }) => name === "p2p-circuit")) return undefined;
  return parts.find(({ name }) => /^(ip[46]|dns[46]?)$/.test(name))?.value;
}
