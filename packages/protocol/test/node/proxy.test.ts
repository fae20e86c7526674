import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { get } from "node:https";
import type { AddressInfo, LookupFunction } from "node:net";
import { describe, it, type TestContext } from "node:test";
import { promisify } from "node:util";
import { proxyFor } from "../../src/base/proxy-choice.ts";
import { guardedAgent } from "../../src/node/proxy.ts";

/** A proxy that notes what it is asked for, and connects nowhere. */
async function aProxy(t: TestContext) {
  const asked: string[] = [];
  const server = createServer(({ url = "" }, response) => response.end(url)).listen(0, "127.0.0.1");
  server.on("connect", ({ url = "" }, socket) => {
    asked.push(url);
    socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
  });
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return { asked, port: (server.address() as AddressInfo).port };
}

describe("behind HTTPS_PROXY", () => {
  it("fetch asks the proxy, but not for this machine", async (t) => {
    const { asked, port } = await aProxy(t);
    const program = `(await import("${import.meta.resolve("../../src/node/proxy.ts")}")).useProxy();
      await fetch("https://hub.invalid/").catch(({ message }) => console.log(message));
      console.log(await (await fetch("http://127.0.0.1:${port}/direct")).text());`;
    const env = { HTTPS_PROXY: `127.0.0.1:${port}`, HTTP_PROXY: `http://127.0.0.1:${port}` };
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], {
      env,
    });
    assert.deepEqual(
      [asked, stdout],
      [["hub.invalid:443"], `The proxy 127.0.0.1:${port} refuses hub.invalid:443 (403)\n/direct\n`],
    );
  });

  it("NO_PROXY names hosts with all below them, ports, and blocks of addresses", () => {
    const env = {
      HTTPS_PROXY: "proxy:3128",
      NO_PROXY: "Lab.test, .b.test,*.c.test,d.test:4001,10.1.0.0/16,fd00::1",
    };
    for (const host of [
      "lab.test",
      "a.lab.test",
      "b.test",
      "a.c.test",
      "d.test",
      "10.1.2.3",
      "fd00::1",
      "127.0.0.1",
      "::1",
    ])
      assert.equal(proxyFor(host, 4001, env), undefined, host);
    for (const host of ["colab.test", "d.test", "10.2.0.1", "fd00::2"])
      assert.equal(proxyFor(host, 4002, env)?.host, "proxy:3128", host);
    for (const other of [{ NO_PROXY: "*" }, { HTTPS_PROXY: "socks5://proxy:1080" }])
      assert.equal(proxyFor("a.test", 1, { ...env, ...other }), undefined);
  });

  it("an address that cannot be read is named by its variable, and not shown", () => {
    for (const password of ["se#cret", "100%"])
      assert.throws(() => proxyFor("a.test", 1, { https_proxy: `http://ada:${password}@proxy:3128` }), {
        code: "CONFIG_INVALID",
        message: "HTTPS_PROXY is no address of a proxy.",
      });
  });

  it("a guarded request passes a proxy on a private address, and is refused for a name that leads to one", async (t) => {
    const { asked, port } = await aProxy(t);
    const guard: LookupFunction = (host, _, answer) =>
      answer(
        Object.assign(new Error(`${host} is closed`), host === "hub.invalid" && { syscall: "getaddrinfo" }),
        [],
      );
    const { agent, check } = guardedAgent(guard, {}, { https_proxy: `http://localhost:${port}` });
    for (const host of ["inner.invalid", "localhost"]) await assert.rejects(check(host), /is closed/);
    await check("hub.invalid");
    await once(get("https://hub.invalid/", { agent }), "error");
    assert.deepEqual(asked, ["hub.invalid:443"]);
  });
});
