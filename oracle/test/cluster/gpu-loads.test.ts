import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { describe, it } from "node:test";
import { parseGpuLoads, readGpuLoads } from "../../src/cluster/gpu-loads.ts";
import { apiOf } from "./fake-api-server.ts";

/** In the form of DCGM exporter 3.3, with one GPU and one MIG instance for a lease, one idle, and one for the provider's own work. */
const answer = await readFile(new URL("./answers/dcgm-exporter.txt", import.meta.url), "utf8");
const load = {
  namespace: "dkp-3333333333333333-0",
  pod: "worker-0-x7k2p",
  gpu: "0",
  load: 0.97,
  memoryBytes: 61_240 * 2 ** 20,
};
const mig = { ...load, pod: "worker-1-b4m9q", gpu: "3.2", load: 0.5, memoryBytes: 2 ** 30 };

describe("the GPUs' load", () => {
  it("is read for leases, and not for the provider's own pods", () =>
    assert.deepEqual(parseGpuLoads(answer), [load, mig]));

  it("comes from the exporters that answer, through the API server", async (t) => {
    const exporters = ["exporter-a", "exporter-b"].map((name) => ({ metadata: { namespace: "gpus", name } }));
    const server = createServer(({ url = "" }, response) => {
      const { pathname, searchParams } = new URL(url, "http://api");
      if (pathname === "/api/v1/pods") {
        const isAsked = searchParams.get("labelSelector") === "app=nvidia-dcgm-exporter";
        response.end(JSON.stringify({ items: isAsked ? exporters : [] }));
      } else if (pathname === "/api/v1/namespaces/gpus/pods/exporter-a:9400/proxy/metrics")
        response.end(answer);
      else response.writeHead(503).end("{}");
    });
    assert.deepEqual(await readGpuLoads(await apiOf(t, server), t.signal), [load, mig]);
  });
});
