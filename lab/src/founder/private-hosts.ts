/** Parses the hosts, registries and authorities of `dekuper market allow`. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { DekuperError } from "@dekuper/protocol";
import { privateCaSchema, privateHostsSchema } from "../../../oracle/src/config/private-hosts.ts";

/** The network file is also a part of each managed run's command. */
const MAX_CA_LENGTH = 16 * 1024;
const DEFAULT_PORTS: Readonly<Record<string, string>> = { "https:": "443", "http:": "80", "ssh:": "22" };

/** Returns `HOST` for port 443, or `HOST:PORT`. A URL is accepted too, since that is how people know their servers. */
export function readPrivateHost(text: string): string {
  const { hostname, port } = parse(text);
  return port === "443" ? hostname : `${hostname}:${port}`;
}

/** Returns the registry's origin. */
export function readRegistry(text: string): string {
  const { protocol, hostname, port } = parse(text);
  if (protocol === "ssh:" || hostname.includes("_"))
    throw invalid(text, "a registry such as registry.example.org, or http://registry.example.org:5000");
  return new URL(`${protocol}//${hostname}:${port}`).origin;
}

/** Returns only the certificates of a PEM file, because everybody who reaches the lab's port can read them. */
export function readAuthorities(pem: string): string {
  const refused = (expected: string): DekuperError =>
    new DekuperError("USAGE", `--ca: ${expected}.`, {
      hint: "Give a PEM file with the certificates of the authorities that sign for the lab's servers.",
    });
  const [issue] = privateCaSchema.safeParse(pem).error?.issues ?? [];
  if (issue !== undefined) throw refused(issue.message);
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  const certificates = blocks.map((block) => new X509Certificate(block).toString()).join("");
  if (certificates.length > MAX_CA_LENGTH)
    throw refused("expected only your own authorities, in at most 16 KiB");
  return certificates;
}

function parse(text: string): { protocol: string; hostname: string; port: string } {
  const url = URL.parse(text.includes("://") ? text : `https://${text}`);
  const usual = url && DEFAULT_PORTS[url.protocol];
  if (!url || !usual) throw invalid(text, "HOST or HOST:PORT, such as mlflow.example.org:5000");
  const [hostname, port] = [url.hostname.toLowerCase().replace(/\.$/, ""), url.port || usual];
  if (isIP(hostname.replace(/^\[|\]$/g, "")) || !hostname.includes("."))
    throw invalid(
      text,
      "a full host name, such as mlflow.example.org",
      "Tasks reach hosts by name. Give the server one in DNS, or in /etc/hosts of each workstation.",
    );
  if (/\.(localhost|dekuper\.internal)$/.test(hostname))
    throw invalid(text, "the name of one of the lab's servers");
  const [issue] = privateHostsSchema.safeParse([`${hostname}:${port}`]).error?.issues ?? [];
  if (issue !== undefined) throw invalid(text, issue.message.replace(/^expected /, ""));
  return { protocol: url.protocol, hostname, port };
}

const invalid = (text: string, expected: string, hint?: string): DekuperError =>
  new DekuperError(
    "USAGE",
    `Got ${JSON.stringify(text.replace(/\/\/[^/]*@/, "//"))}, expected ${expected}.`,
    {
      ...(hint && { hint }),
    },
  );
