/**
 * A lab's own servers, as a program for one of its machines: `lab-servers.ts IMAGES DIGEST [PEM]`. Port 5000 is a registry, with TLS
 * if it gets a key and a certificate, in which every tag means DIGEST. Ports 5001 and 5002 answer with their number.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { registryHandler } from "../../lab/src/images/registry.ts";

const [images = "", digest = "", pemFile] = process.argv.slice(2);
const byDigest = registryHandler(images);
const registry: RequestListener = (request, response) => {
  console.log(`${request.method} ${request.url} by ${request.headers["user-agent"] ?? "Dekuper"}`);
  request.url = request.url?.replace(/\/manifests\/[\w.]+$/, `/manifests/${digest}`);
  void byDigest(request, response);
};
const pem = pemFile && readFileSync(pemFile);
const servers = [
  (pem ? createSecureServer({ key: pem, cert: pem }, registry) : createServer(registry)).listen(5000),
  ...[5001, 5002].map((port) => createServer((_, response) => response.end(`port ${port}\n`)).listen(port)),
];
await Promise.all(servers.map((server) => once(server, "listening")));
console.log("listening");
