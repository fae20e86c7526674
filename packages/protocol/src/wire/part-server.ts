/**
 * TLS settings of the part server of release 0.2.0 and older. They use the key from the `parts` channel instead of
 * certificates (RFC 8446, 2.2): the handshake fails if either end lacks the key.
 */
export const PART_SERVER_TLS = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
} as const;

/** How to reach a part server: the answer of `parts`, with the host of the link. */
export interface PartServerWay {
  readonly host: string;
  readonly port: number;
  readonly identity: string;
  /** The TLS key in hex. */
  readonly key: string;
  /** The server's certificate, as DER in base64. If missing, the server is of release 0.2.0 or older. */
  readonly certificate?: string | undefined;
}

/** TLS options for a client of such an older part server, in Node. */
export const partServerTls = ({ identity, key }: Pick<PartServerWay, "identity" | "key">) => ({
  ...PART_SERVER_TLS,
  pskCallback: () => ({
    identity,
    psk: Uint8Array.from(key.match(/[0-9a-f]{2}/g) ?? [], (byte) => Number.parseInt(byte, 16)),
  }),
  checkServerIdentity: () => undefined, // the key authenticates the server
  ca: [], // a server without the key could show a certificate instead
});

/** The host that a libp2p address leads to directly, or undefined if it goes through a relay. `parts`: the address's components. */
export function directHost(
  parts: readonly { readonly name: string; readonly value?: string | undefined }[],
): string | undefined {
  if (parts.some(({ name }) => name === "p2p-circuit")) return undefined;
  return parts.find(({ name }) => /^(ip[46]|dns[46]?)$/.test(name))?.value;
}
