import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { DetachedProcess } from "../../../cli/src/base/processes.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { rpc, startChain } from "../src/chain.ts";
import { stopProcess } from "../src/processes.ts";
import { staticSite } from "../src/static-site.ts";

const CALL = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "eth_chainId", params: [] });
const UPGRADE = {
  connection: "upgrade",
  upgrade: "websocket",
  "sec-websocket-version": "13",
  "sec-websocket-key": Buffer.alloc(16).toString("base64"),
};

async function statusOf(url: string, headers: Record<string, string>, body?: string): Promise<number> {
  const sent = request(url, { method: body ? "POST" : "GET", headers, agent: false }).end(body);
  const [answer] = await Promise.race([once(sent, "response"), once(sent, "upgrade")]);
  answer.socket.destroy();
  return answer.statusCode;
}

describe("a local market without a secret", () => {
  it("serves its chain to programs, local pages and wallets, but not to websites", async (t) => {
    const started: DetachedProcess[] = [];
    t.after(() => Promise.all(started.map((one) => stopProcess(one))));
    const statesFolder = scratchFolder();
    const { rpcUrl } = await startChain({
      logFile: join(statesFolder, "log"),
      statesFolder,
      proxy: "origin-proxy.ts",
      onStarted: (one) => started.push(one),
    });
    const statusesFor = async (origin: string) => [
      await statusOf(rpcUrl, { origin, "content-type": "application/json" }, CALL),
      await statusOf(rpcUrl, { origin, ...UPGRADE }),
    ];
    for (const origin of ["http://localhost:3000", "http://127.0.0.1:1", "chrome-extension://wallet"])
      assert.deepEqual(await statusesFor(origin), [200, 101], origin);
    for (const origin of [
      "https://site.test",
      "null",
      "http://localhost.site.test",
      "http://127.0.0.1.site.test",
    ])
      assert.deepEqual(await statusesFor(origin), [403, 403], origin);

    const socket = new WebSocket(rpcUrl.replace("http", "ws"));
    await once(socket, "open");
    socket.send(CALL);
    assert.match((await once(socket, "message"))[0].data, /"0x7a69"/);
    socket.close();
    assert.equal(await rpc(rpcUrl, "anvil_getAutomine", []), true);
    await stopProcess(started[0] ?? assert.fail());
    await assert.rejects(rpc(rpcUrl, "eth_chainId", []), /fetch failed/);
  });

  it("withholds its key from a website whose name resolves to loopback", async (t) => {
    const folder = scratchFolder({ "network.json": "{}" });
    const server = createServer(staticSite(folder, join(folder, "network.json"))).listen(0, "127.0.0.1");
    t.after(() => server.close());
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/network.json`;
    assert.equal(await statusOf(url, { host: "localhost:1" }), 200);
    assert.equal(await statusOf(url, { host: "site.test:1" }), 403);
  });
});
