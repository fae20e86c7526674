/**
 * TLS settings for the chunk server of Dekuper 0.2.0 and older. It uses a pre-shared key from the `parts` channel instead
 * of certificates (RFC 8446, 2.2), so the handshake fails if either end lacks the key.
 */
export const PART_SERVER_TLS = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
} as const;

/** A chunk server's endpoint and credentials: the response of the `parts` channel, plus the host of the libp2p connection. */
export interface PartServerWay {
  readonly host: string;
  readonly port: number;
  readonly identity: string;
  /** The TLS key in hex. */
  readonly key: string;
  /** The server's certificate, as DER in base64. Servers on Dekuper 0.2.0 or older have none. */
  readonly certificate?: string | undefined;
}

/** Returns Node TLS options for connecting with a pre-shared key to a chunk server on Dekuper 0.2.0 or older. */
export const partServerTls = ({ identity, key }: Pick<PartServerWay, "identity" | "key">) => ({
  ...PART_SERVER_TLS,
  pskCallback: () => ({
    identity,
    psk: Uint8Array.from(key.match(/[0-9a-f]{2}/g) ?? [], (byte) => Number.parseInt(byte, 16)),
  }),
  checkServerIdentity: () => undefined, // the key authenticates the server
  ca: [], // trust no CA, or a server without the key could present a certificate instead
});

/** Returns the host of a libp2p multiaddr, given its components, or undefined if the address goes through a relay. */
export function directHost(
  parts: readonly { readonly name: string; readonly value?: string | undefined }[],
): string | undefined {
  if (parts.some(({ name }) => name === "p2p-circuit")) return undefined;
  return parts.find(({ name }) => /^(ip[46]|dns[46]?)$/.test(name))?.value;
}
