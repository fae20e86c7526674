import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, statSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import { promisify } from "node:util";
import type { Network } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};

/**
 * Serves the files of `npm run site` over https, as the plainest host does: no headers, no `.html` added, and `404.html` for the rest.
 * It also puts TLS before the network's RPC. Its certificate holds for `otherHost` too.
 */
export async function serveOverHttps(network: Network, otherHost = "127.0.0.1") {
  const folder = scratchFolder();
  const tls = { certFile: join(folder, "cert.pem"), keyFile: join(folder, "key.pem") };
  const names = `subjectAltName=IP:127.0.0.1,IP:${otherHost}`;
  const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", tls.keyFile];
  execFileSync(
    "openssl",
    ["req", "-x509", ...newKey, "-out", tls.certFile, "-subj", "/CN=test", "-addext", names],
    { stdio: "ignore" },
  );
  const server = createServer(
    { cert: readFileSync(tls.certFile), key: readFileSync(tls.keyFile) },
    (from, to) => {
      const { pathname } = new URL(from.url ?? "", "https://site");
      if (pathname === "/rpc") {
        const asked = request(network.rpcUrls[0] ?? "", { method: "POST", headers: from.headers }, (answer) =>
          answer.pipe(to.writeHead(answer.statusCode ?? 502, answer.headers)),
        );
        return void from.pipe(asked.on("error", () => to.destroy()));
      }
      const wanted = join(folder, "site", pathname === "/" ? "index.html" : decodeURIComponent(pathname));
      const path = statSync(wanted, { throwIfNoEntry: false })?.isFile()
        ? wanted
        : join(folder, "site/404.html");
      to.writeHead(path === wanted ? 200 : 404, { "content-type": TYPES[extname(path)] ?? "text/plain" }).end(
        readFileSync(path),
      );
    },
  );
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  writeFiles(folder, { "network.json": JSON.stringify({ ...network, rpcUrls: [`${url}/rpc`] }) });
  await promisify(execFile)(process.execPath, [
    join(import.meta.dirname, "../../scripts/site.ts"),
    join(folder, "network.json"),
    join(folder, "site"),
  ]);
  return { url, tls, [Symbol.dispose]: () => server.close().closeAllConnections() };
}
