/** Serves the app's files as a static host does: `node static-site.ts FOLDER NETWORK_FILE PORT`. */
import { readFile } from "node:fs/promises";
import { createServer, type RequestListener } from "node:http";
import { join } from "node:path";
import { fallbackStatusOf } from "@dekuper/provision/app-pages";
import sirv from "sirv";
import { isSameSecret } from "../../light/src/secret.ts";
import { isLocalOrigin } from "./local-origin.ts";

/** Reads the network file for each request, because `dekuper up` may write it later. It holds the local key, which `token` protects. */
export function staticSite(
  folder: string,
  networkFile: string,
  token?: string,
  isStarting = (): boolean => false,
): RequestListener {
  const files = sirv(folder, { dev: true, etag: true });
  return (request, response) => {
    const send = (status: number, type: string, path: string): void =>
      void readFile(path).then(
        (content) =>
          response.writeHead(status, { "content-type": type, "cache-control": "no-store" }).end(content),
        () => response.writeHead(404).end(),
      );
    const [path = ""] = (request.url ?? "").split("?");
    const isAllowed = !token || isSameSecret(request.headers.authorization, `Bearer ${token}`);
    if (path === "/network.json" && !isAllowed)
      response.writeHead(401, { "www-authenticate": "Bearer" }).end();
    // A website can point its own name at loopback, and then read the key as if it were its own file.
    else if (path === "/network.json" && !token && !isLocalOrigin(`http://${request.headers.host}`))
      response.writeHead(403).end("Open a local market's app at localhost.\n");
    else if (path === "/network.json" && isStarting())
      response.writeHead(503, { "x-market-starting": "true" }).end();
    else if (path === "/network.json") send(200, "application/json", networkFile);
    else
      files(request, response, () =>
        send(fallbackStatusOf(folder, path), "text/html", join(folder, "404.html")),
      );
  };
}

if (import.meta.main) {
  const [folder = "", networkFile = "", port] = process.argv.slice(2);
  // A local market serves the app early, and sends this signal when it is ready.
  let isStarting = process.env.SITE_STARTING === "true";
  process.on("SIGUSR2", () => {
    isStarting = false;
  });
  createServer(staticSite(folder, networkFile, process.env.SITE_TOKEN, () => isStarting)).listen(
    Number(port),
    "127.0.0.1",
  );
}
