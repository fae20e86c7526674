import { X509Certificate } from "node:crypto";
import { z } from "zod";

const HOST_PORT_PATTERN = /^((?:[a-z0-9_-]+\.)+[a-z][a-z0-9-]*)(?::([1-9]\d{0,4}))?$/;
const HTTPS_PORT = 443;
const MAIL_PORT = 25;
const MAX_HOSTS = 64;
/** The CA certificates are passed to a task in one environment variable, which Linux limits to 128 KiB. */
const MAX_CA_LENGTH = 96 * 1024;
const PEM_CERTIFICATE_PATTERN = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Reads an entry of `internet.privateHosts`. */
export function parsePrivateHost(entry: string): { readonly host: string; readonly port: number } {
  const [, host = "", port = HTTPS_PORT] = HOST_PORT_PATTERN.exec(entry) ?? [];
  return { host, port: Number(port) };
}

export const privateHostsSchema = z
  .array(
    z
      .string()
      .max(259)
      .regex(
        HOST_PORT_PATTERN,
        "expected one name in lower case, such as mirror.example.net or mirror.example.net:8080",
      )
      .refine((entry) => parsePrivateHost(entry).port <= 65_535, "expected a port up to 65535")
      .refine((entry) => parsePrivateHost(entry).port !== MAIL_PORT, "expected another port than 25"),
  )
  .max(MAX_HOSTS, `expected at most ${MAX_HOSTS} hosts`);

export const privateCaSchema = z
  .string()
  .max(MAX_CA_LENGTH, "expected only your own authorities, in at most 96 KiB")
  .refine((text) => !text.includes("PRIVATE KEY"), "expected no private key, because tasks can read this")
  .refine(hasCertificates, "expected the text of a PEM file with certificates");

function hasCertificates(text: string): boolean {
  try {
    return (text.match(PEM_CERTIFICATE_PATTERN) ?? []).map((pem) => new X509Certificate(pem)).length > 0;
  } catch {
    return false;
  }
}
