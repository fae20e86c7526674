import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { DekuperError } from "@dekuper/protocol";
import { hostOfMultiaddr } from "./addresses.ts";

export interface TlsFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

/** A certificate with its chain, and its key, as PEM. */
export interface TlsCertificate {
  readonly cert: string;
  readonly key: string;
}

/** Reads a certificate and its key. Throws `CONFIG_INVALID` if a file is unreadable or the two do not match. */
export function readCertificate({ certFile, keyFile }: TlsFiles): TlsCertificate {
  try {
    const certificate = { cert: readFileSync(certFile, "utf8"), key: readFileSync(keyFile, "utf8") };
    new X509Certificate(certificate.cert);
    createSecureContext(certificate);
    return certificate;
  } catch (cause) {
    throw new DekuperError(
      "CONFIG_INVALID",
      `tls: ${certFile} and ${keyFile} are no certificate with its key: ${(cause as Error).message}.`,
      { cause, details: { key: "tls" }, hint: "Name two PEM files, such as fullchain.pem and privkey.pem." },
    );
  }
}

/** Returns a `wss` address, on the same port, for each WebSocket address whose host the certificate covers. */
export function secureWebSocketAddresses({ cert }: TlsCertificate, addresses: readonly string[]): string[] {
  const names = new X509Certificate(cert);
  const isNamed = (host: string) =>
    (isIP(host) > 0 ? names.checkIP(host) : names.checkHost(host)) !== undefined;
  return addresses
    .filter((address) => /\/tcp\/\d+\/ws$/.test(address) && isNamed(hostOfMultiaddr(address)))
    .map((address) => address.replace(/\/ws$/, "/tls/ws"));
}
