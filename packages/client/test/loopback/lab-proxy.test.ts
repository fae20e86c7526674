import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { labFetch, WrongCertificateError } from "@dekuper/protocol";
import { unless } from "../../../../test/lib/needs.ts";
import { setLabTunnel } from "../../../protocol/src/chain/lab-fetch.ts";
import { tunnelTo } from "../../../protocol/src/node/tunnel.ts";
import { serveSelfSigned } from "../../../protocol/test/tls-server.ts";
import { BEHIND, setProxy, startProxy } from "../connect-proxy.ts";

/** Returns a lab that only the proxy reaches, and the requests that it gets. */
async function aFarLab(t: TestContext, answer?: string) {
  const requests: unknown[] = [];
  const { lab } = await serveSelfSigned(t, (request, response) =>
    response.end(`${requests.push(request.url)}`),
  );
  const proxy = await startProxy(t, answer);
  setProxy(t, `http://ada:secret@${proxy.host}`);
  setLabTunnel(tunnelTo); // as `useProxy` does, which would change this process's `fetch` too
  return { lab: { ...lab, url: lab.url.replace("127.0.0.1", BEHIND) }, proxy, requests };
}

describe("a lab's server behind a proxy", { skip: unless("program:openssl") }, () => {
  it("is reached through a tunnel, with the proxy's login", async (t) => {
    const { lab, proxy } = await aFarLab(t);
    assert.equal(await (await labFetch(lab)(lab.url)).text(), "1");
    assert.deepEqual(proxy.asked, [{ target: new URL(lab.url).host, login: "ada:secret" }]);
  });

  it("gets nothing if the tunnel ends at another certificate", async (t) => {
    const { lab, requests } = await aFarLab(t);
    const { certificate } = (await serveSelfSigned(t, () => undefined)).lab;
    await assert.rejects(
      labFetch({ ...lab, certificate })(lab.url, { method: "POST", body: "secret" }),
      (error: Error) => error.cause instanceof WrongCertificateError,
    );
    assert.deepEqual(requests, []);
  });

  it("is unavailable with the proxy's own answer", async (t) => {
    const { lab, proxy } = await aFarLab(t, "403 Forbidden");
    await assert.rejects(labFetch(lab)(lab.url), {
      message: `The proxy ${proxy.host} refuses ${new URL(lab.url).host} (403 Forbidden).`,
    });
  });

  it("is dialled directly if NO_PROXY names it", async (t) => {
    const { lab, proxy } = await aFarLab(t);
    process.env.no_proxy = BEHIND;
    await assert.rejects(labFetch(lab)(lab.url), /ECONNREFUSED/);
    assert.deepEqual(proxy.asked, []);
  });

  it("is dialled directly if the proxy answers with a certificate of its own", async (t) => {
    const { lab } = await serveSelfSigned(t, (_, response) => response.end("the lab"));
    const inspector = await serveSelfSigned(t, (_, response) => response.end("the proxy"));
    const { port } = new URL(inspector.lab.url);
    setProxy(t, (await startProxy(t)).host);
    setLabTunnel((_, signal) => tunnelTo({ host: BEHIND, port: Number(port) }, signal));
    t.after(() => setLabTunnel(tunnelTo));
    assert.equal(await (await labFetch(lab)(lab.url)).text(), "the lab");
  });
});
