import "reflect-metadata";
import { createHash, KeyObject, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { writeFileAtomically } from "@dekuper/protocol/host";
import type { TransportCertificate } from "@libp2p/webrtc";
import { X509CertificateGenerator } from "@peculiar/x509";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
/** The multihash prefix of a SHA-256 digest. */
const SHA256_MULTIHASH_PREFIX = Uint8Array.of(0x12, 32);
const NO_EXPIRY_DATE = new Date("9999-12-31T23:59:59Z");

/**
 * Loads the WebRTC Direct certificate, creating it on the first start. It must not change, because its hash is part of the
 * node's on-chain address. It does not authenticate the node: the libp2p handshake does.
 */
export async function webRtcCertificateIn(file: string): Promise<TransportCertificate> {
  if (!existsSync(file)) writeFileAtomically(file, await generateCertificatePem());
  const text = await readFile(file, "utf8");
  const certificate = new X509Certificate(text);
  const digest = createHash("sha256").update(certificate.raw).digest();
  return {
    pem: certificate.toString(),
    privateKey: text.slice(text.indexOf("-----BEGIN PRIVATE KEY")),
    certhash: `u${Buffer.concat([SHA256_MULTIHASH_PREFIX, digest]).toString("base64url")}`,
  };
}

async function generateCertificatePem(): Promise<string> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const certificate = await X509CertificateGenerator.createSelfSigned(
    {
      name: "CN=dekuper",
      keys,
      signingAlgorithm: ALGORITHM,
      notAfter: NO_EXPIRY_DATE,
    },
    crypto,
  );
  return `${certificate.toString("pem")}\n${KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" })}`;
}
