import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { it } from "node:test";
import { promisify } from "node:util";

it("a bucket is asked through HTTPS_PROXY and HTTP_PROXY", async (t) => {
  const asked = new Set<string>();
  const proxy = createServer(({ url = "" }, response) => {
    asked.add(url.split("?")[0] ?? "");
    response.writeHead(403).end();
  });
  proxy.on("connect", ({ url = "" }, socket) => {
    asked.add(url);
    socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
  });
  t.after(() => proxy.close().closeAllConnections());
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const { port } = proxy.address() as AddressInfo;
  // This loopback address is not among the exceptions.
  const store = `127.0.0.2:${port}`;
  const program = `(await import("${import.meta.resolve("@dekuper/protocol/node")}")).useProxy();
    const { Bucket } = await import("${import.meta.resolve("../../src/node/bucket/bucket.ts")}");
    for (const scheme of ["https", "http"]) {
      const bucket = await Bucket.open("data", { ...process.env, AWS_ENDPOINT_URL: scheme + "://${store}" });
      await bucket.putEmpty("a").catch(() => undefined);
    }`;
  const env = {
    ...{ HTTPS_PROXY: `127.0.0.1:${port}`, HTTP_PROXY: `127.0.0.1:${port}` },
    ...{ AWS_ACCESS_KEY_ID: "someone", AWS_SECRET_ACCESS_KEY: "secret", HOME: "/nonexistent" },
  };
  await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env });
  assert.deepEqual([...asked], [store, `http://${store}/data/a`]);
});
