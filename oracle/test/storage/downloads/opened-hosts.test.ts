import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { syncBuiltinESMExports } from "node:module";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { it } from "node:test";
import { setProxy, startProxy } from "../../../../packages/client/test/connect-proxy.ts";
import { unless } from "../../../../test/lib/needs.ts";
import { createFileFetcher } from "../../../src/storage/downloads/get.ts";

it("inputs come from a host that the provider has opened, but only by its name, port and addresses", async (t) => {
  const server = createServer(({ url }, response) =>
    response.writeHead(url === "/away" ? 302 : 200, { location: `http://127.0.0.1:${port}/` }).end("weights"),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const get = (change: object, path = "/") => {
    const hosts = [{ host: "localhost", port, addresses: ["127.0.0.1"], ...change }];
    return createFileFetcher(new Set(), { hosts })({
      url: `http://localhost:${port}${path}`,
      signal: AbortSignal.timeout(120_000),
    });
  };
  assert.equal(await text(await get({})), "weights");
  for (const change of [{ host: "other" }, { port: port + 1 }, { addresses: [] }])
    await assert.rejects(get(change), /which tasks may not reach/);
  await assert.rejects(get({}, "/away"), /which tasks may not reach/);
});

it("an opened host is verified with the provider's authority, and reached without the proxy", {
  skip: unless("program:openssl"),
}, async (t) => {
  const request = "req -x509 -newkey ed25519 -nodes -subj /CN=mirror.test -keyout - -out -";
  const pem = execFileSync("openssl", request.split(" "), { encoding: "utf8", stdio: "pipe" });
  const server = createSecureServer({ key: pem, cert: pem }, ({ url = "/" }, response) =>
    response.writeHead(url === "/" ? 200 : 302, { location: `https:/${url}:${port}/` }).end("weights"),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  // localhost would bypass the proxy anyway, so give the server another name.
  const { lookup } = dns;
  const resolver = t.mock.method(
    dns,
    "lookup",
    (_host: string, options: dns.LookupOptions, answer: () => void) => lookup("127.0.0.1", options, answer),
  );
  syncBuiltinESMExports();
  t.after(() => {
    resolver.mock.restore();
    syncBuiltinESMExports();
  });
  const proxy = await startProxy(t, "403 Forbidden");
  setProxy(t, `http://${proxy.host}`);
  const hosts = [{ host: "mirror.test", port, addresses: ["127.0.0.1"] }];
  const get = (redirectTo: string, ca?: string) =>
    createFileFetcher(new Set(), { hosts, ca })({
      url: `https://mirror.test:${port}/${redirectTo}`,
      signal: t.signal,
    });
  assert.equal(await text(await get("mirror.test", pem)), "weights");
  await assert.rejects(get("mirror.test"), /self-signed/);
  await assert.rejects(get("127.0.0.1", pem), /which tasks may not reach/);
  assert.deepEqual(proxy.asked, []);
});
