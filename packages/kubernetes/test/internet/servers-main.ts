/** Serves until its stdin ends, and first prints the certificate of its sites. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createReadStream, statSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { PUBLIC_RESOLVER } from "../../src/network/addresses.ts";
import { serveNames } from "./dns.ts";

const addresses: Record<string, string> = JSON.parse(process.argv[2] ?? "{}");
const pages: Record<string, unknown> = JSON.parse(process.argv[3] ?? "{}");
await serveNames(PUBLIC_RESOLVER, addresses);

const altNames = Object.keys(addresses).map((name) => `DNS:${name}`);
const request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=test"];
const options = ["-addext", `subjectAltName=${altNames}`, "-keyout", "-", "-out", "-"];
const pem = execFileSync("openssl", [...request, ...options], { encoding: "utf8", stdio: "pipe" });
const certificate = pem.slice(pem.indexOf("-----BEGIN CERTIFICATE"));

/** A file that is not among the pages holds its own address, except in a package index. The headers are what `huggingface_hub` asks for. A CDN refuses tokens. */
const answer: RequestListener = ({ headers, method, url }, response) => {
  if (url?.startsWith("/simple/") && !(`${headers.host}${url}` in pages))
    return response.writeHead(404).end();
  const page = pages[`${headers.host}${url}`] ?? `${headers.host}${url}\n`;
  const { file } = page as { file?: string };
  if (file !== undefined) {
    response.writeHead(200, {
      "content-length": statSync(file).size,
      "cache-control": "max-age=86400, immutable",
    });
    return method === "HEAD" ? response.end() : createReadStream(file).pipe(response);
  }
  const text = typeof page === "string" ? page : JSON.stringify(page);
  const isPrivate = method === "POST" || url?.includes("/me/private/");
  if (headers.authorization ? headers.host?.startsWith("cdn.") : isPrivate)
    return response.writeHead(401).end();
  if (text.startsWith("https://")) return response.writeHead(302, { location: text }).end();
  response.setHeader("content-length", text.length);
  if (text.startsWith("<!doctype html>")) response.setHeader("content-type", "text/html");
  response.setHeader("etag", '"1"');
  response.setHeader("x-repo-commit", "0123456789abcdef0123456789abcdef01234567");
  return response.end(text, "latin1");
};
const secure = createSecureServer({ key: pem, cert: certificate }, answer);
// On all addresses, so that only filters can keep one apart from another.
for (const [server, port] of [
  [createServer(answer), 80],
  [createServer(answer), 18_080],
  [secure, 443],
] as const) {
  server.listen(port, "0.0.0.0");
  await once(server, "listening");
}
process.stdout.write(certificate);
process.stdin.resume().once("end", () => process.exit());
