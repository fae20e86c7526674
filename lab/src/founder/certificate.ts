import "reflect-metadata";
import { KeyObject } from "node:crypto";
import { isIP } from "node:net";
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from "@peculiar/x509";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/**
 * Returns a self-signed certificate and its private key, as PEM. Everybody pins it, so it is valid at any time. It cannot
 * sign others, so whoever trusts it does so for this host alone.
 */
export async function newCertificate(host: string): Promise<string> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const certificate = await X509CertificateGenerator.createSelfSigned(
    {
      name: "CN=Dekuper lab",
      keys,
      signingAlgorithm: ALGORITHM,
      notBefore: new Date("2000-01-01T00:00:00Z"),
      notAfter: new Date("9999-12-31T23:59:59Z"),
      extensions: [
        new BasicConstraintsExtension(false, undefined, true),
        new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth]),
        new SubjectAlternativeNameExtension([{ type: isIP(host) ? "ip" : "dns", value: host }]),
      ],
    },
    crypto,
  );
  return `${certificate.toString("pem")}\n${KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" })}`;
}
