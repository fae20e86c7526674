import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { it } from "node:test";
import { createFileFetcher } from "../../src/downloads/get.ts";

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
