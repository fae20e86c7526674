import assert from "node:assert/strict";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { after, describe, it } from "node:test";
import { createMetrics } from "../../src/base/metrics.ts";
import { type StatusSource, startHttpServer } from "../../src/monitoring/http-server.ts";

let problem: string | undefined;
let status: () => unknown = () => ({ headBlock: 5 });
const { registry, headBlock, peer } = createMetrics();
const source: StatusSource = {
  notReady: () => problem,
  metrics: async () => ({ type: registry.contentType, body: await registry.metrics() }),
  status: () => status(),
};

const server = await startHttpServer("127.0.0.1", 0, source);
after(() => server.stop());

/** Also paths that `fetch` would mend. */
function get(path: string, headers = {}): Promise<{ code: number; type: string; body: string }> {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(server.url);
    const sent = request({ hostname, port, path, headers, agent: false }, async (response) => {
      const { statusCode: code = 0, headers } = response;
      resolve({ code, type: headers["content-type"] ?? "", body: await text(response) });
    });
    sent.once("error", reject).end();
  });
}

describe("the daemon's HTTP server", () => {
  it("lives", async () => {
    assert.deepEqual(await get("/healthz"), { code: 200, type: "text/plain", body: "ok\n" });
    assert.equal((await get("/healthz?verbose=1")).code, 200);
  });

  it("refuses a website whose name resolves to loopback", async () => {
    for (const host of ["site.test", "localhost.site.test:9464", "127.0.0.1.site.test"])
      assert.equal((await get("/status", { host })).code, 403, host);
    for (const host of ["localhost:9464", "127.0.0.1", "[::1]:9464"])
      assert.equal((await get("/status", { host })).code, 200, host);
  });

  it("is ready, or says why not; it lives all the same", async () => {
    assert.equal((await get("/readyz")).code, 200);
    problem = "cluster-unreachable";
    assert.deepEqual(await get("/readyz"), { code: 503, type: "text/plain", body: "cluster-unreachable\n" });
    assert.equal((await get("/healthz")).code, 200);
    problem = undefined;
  });

  it("shows its figures as Prometheus reads them", async () => {
    headBlock.set(42);
    peer.inc({ event: "heartbeats_accepted" }, 3);
    const { type, body } = await get("/metrics");
    assert.match(type, /^text\/plain; version=0\.0\.4/);
    assert.match(body, /^dekuper_chain_head_block 42$/m);
    assert.match(body, /^dekuper_peer_events_total\{event="heartbeats_accepted"\} 3$/m);
    for (const line of body.split("\n").filter((text) => text.startsWith("# HELP ")))
      assert.match(line, /^# HELP dekuper_\w+ \S/, "every figure is ours by its name and explained");
  });

  it("shows its state as JSON", async () => {
    const { type, body } = await get("/status");
    assert.equal(type, "application/json");
    assert.deepEqual(JSON.parse(body), { headBlock: 5 });
  });

  it("answers anything else with what there is, and goes on after requests that make no sense", async () => {
    for (const path of ["/", "/nothing", "//", "//x:y", "/%zz", "/healthz/.."]) {
      const { code, body } = await get(path);
      assert.equal(code, 404, path);
      assert.match(body, /\/healthz, \/readyz, \/metrics and \/status/);
    }
    assert.equal((await get("/healthz")).code, 200);
  });

  it("goes on when its state cannot be told just now", async (t) => {
    const before = status;
    t.after(() => {
      status = before;
    });
    status = () => {
      throw new Error("database is locked");
    };
    assert.equal((await get("/status")).code, 500);
    assert.equal((await get("/healthz")).code, 200);
  });

  it("names the port that is taken", async () => {
    const port = Number(new URL(server.url).port);
    await assert.rejects(startHttpServer("127.0.0.1", port, source), {
      code: "PORT_TAKEN",
      message: `Port ${port} on 127.0.0.1 is in use.`,
      details: { host: "127.0.0.1", port },
    });
  });

  it("stops although a client keeps a connection open, and frees the port", async () => {
    const other = await startHttpServer("127.0.0.1", 0, source);
    const port = Number(new URL(other.url).port);
    await (await fetch(`${other.url}/healthz`)).text(); // fetch keeps it alive
    await other.stop();
    const again = await startHttpServer("127.0.0.1", port, source);
    await again.stop();
  });
});
