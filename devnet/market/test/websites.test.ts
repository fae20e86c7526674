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

async function statusOf(url: string, headers: Record<string, string>, body?: string): Promise<number> {
  const sent = request(url, { method: body ? "POST" : "GET", headers, agent: false }).end(body);
  const [answer] = await once(sent, "response");
  answer.socket.destroy();
  return answer.statusCode;
}

describe("a local market", () => {
  it("serves its chain only to those who have the secret", async (t) => {
    const started: DetachedProcess[] = [];
    t.after(() => Promise.all(started.map((one) => stopProcess(one))));
    const statesFolder = scratchFolder();
    const { rpcUrl } = await startChain({
      logFile: join(statesFolder, "log"),
      statesFolder,
      isPrivate: true,
      onStarted: (one) => started.push(one),
    });
    const { origin } = new URL(rpcUrl);
    for (const url of [origin, `${origin}/guess`, `${rpcUrl}0`])
      assert.equal(await statusOf(url, {}, CALL), 403);
    assert.equal(await statusOf(rpcUrl, {}, CALL), 200);
    await assert.rejects(rpc(rpcUrl, "anvil_getAutomine", []), /not found/);
  });

  it("answers 200 for each page with an id that the app has, and 404 for others", async (t) => {
    const folder = scratchFolder({ "404.html": "", "runs/[id].html": "", "nodes/[id].html": "" });
    const server = createServer(staticSite(folder, join(folder, "network.json"))).listen(0, "127.0.0.1");
    t.after(() => server.close());
    await once(server, "listening");
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const paths = ["/runs/0x12-2", "/nodes/0x12?a=1", "/nodes/0x12/more", "/docs/missing"];
    assert.deepEqual(
      await Promise.all(paths.map((path) => statusOf(origin + path, {}))),
      [200, 200, 404, 404],
    );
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
