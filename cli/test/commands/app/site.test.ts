import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestOptions, request } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { describe, it, type TestContext } from "node:test";
import type { Network } from "@dekuper/protocol";
import { serveSelfSigned } from "../../../../packages/protocol/test/tls-server.ts";
import { unless } from "../../../../test/lib/needs.ts";
import { labSite } from "../../../src/commands/app/site.ts";

async function openSite(t: TestContext) {
  const founder = await serveSelfSigned(t, async (got, response) =>
    response.end(`${got.url} ${got.headers.authorization} ${await text(got)}`.trim()),
  );
  const network = { name: "lab" } as Network;
  const site = createServer(labSite({ network, lab: founder.lab, token: "right", memberKeys: ["0x01"] }));
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close().closeAllConnections());
  const { port } = site.address() as AddressInfo;
  const ask = async (path: string, options: RequestOptions = {}, body?: string) => {
    const [response] = await once(
      request({ host: "127.0.0.1", port, path, ...options }).end(body),
      "response",
    );
    return `${response.statusCode} ${await text(response)}`;
  };
  return { ask, founder };
}

describe("a lab's app on loopback", { skip: unless("program:openssl") }, () => {
  const headers = { authorization: "Bearer right" };

  it("gives the member's keys only for the link's token", async (t) => {
    const { ask } = await openSite(t);
    assert.equal(await ask("/network.json", { headers }), '200 {"name":"lab","memberKeys":["0x01"]}');
    for (const authorization of ["", "Bearer wrong"])
      assert.equal(await ask("/network.json", { headers: { authorization } }), '200 {"name":"lab"}');
  });

  it("forwards only the app's files and RPC calls, without the token", async (t) => {
    const { ask } = await openSite(t);
    assert.equal(await ask("/runs/a?b", { headers }), "200 /app/runs/a undefined");
    assert.equal(await ask("/%2e%2e/v2/"), "200 /app/v2/ undefined");
    assert.equal(await ask("/rpc", { method: "POST", headers }, "{}"), "200 /rpc undefined {}");
    assert.equal(await ask("/join", { method: "POST" }, "{}"), "405 ");
  });

  it("refuses other websites", async (t) => {
    const { ask } = await openSite(t);
    assert.match(await ask("/network.json", { headers: { ...headers, host: "example.org" } }), /^403/);
    assert.match(
      await ask("/rpc", { method: "POST", headers: { origin: "https://example.org" } }, "{}"),
      /^403/,
    );
  });

  it("says when the founder's machine is down", async (t) => {
    const { ask, founder } = await openSite(t);
    await once(founder.server.close(), "close");
    assert.match(await ask("/"), /^502 No answer from https:.*ECONNREFUSED/);
  });
});
