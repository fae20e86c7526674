import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { json } from "node:stream/consumers";
import { describe, it } from "node:test";
import { createPublicClient } from "viem";
import { unless } from "../../../../test/lib/needs.ts";
import { networkSchema } from "../../src/chain/deployment.ts";
import { certificateFingerprint, labFetch, WrongCertificateError } from "../../src/chain/lab-fetch.ts";
import { rpcWordsOf } from "../../src/chain/rpc-faults.ts";
import { rpcTransport } from "../../src/chain/rpc-transport.ts";
import { serveSelfSigned } from "../tls-server.ts";

describe("a lab's pinned certificate", { skip: unless("program:openssl") }, () => {
  it("carries RPC calls over one connection", async (t) => {
    const { server, lab } = await serveSelfSigned(t, async (request, response) => {
      const calls = (await json(request)) as { id: number }[];
      response.end(JSON.stringify(calls.map(({ id }) => ({ id, result: "0x2a" }))));
    });
    let connections = 0;
    server.on("secureConnection", () => connections++);
    const transport = rpcTransport([`${lab.url}/rpc`], { timeoutMs: 60_000, patienceMs: 0, tries: 1, lab });
    const client = createPublicClient({ transport });
    assert.deepEqual([await client.getChainId(), await client.getGasPrice(), connections], [42, 42n, 1]);
  });

  it("sends no call to a server with another certificate, and names that cause", async (t) => {
    const requests: unknown[] = [];
    const real = await serveSelfSigned(t, () => undefined);
    const other = await serveSelfSigned(t, (request, response) => {
      requests.push(request.url);
      response.end();
    });
    const lab = { ...real.lab, url: other.lab.url };
    await assert.rejects(
      labFetch(lab)(`${lab.url}/join`, { method: "POST", body: "secret" }),
      (error: Error) => error.cause instanceof WrongCertificateError,
    );
    const transport = rpcTransport([lab.url], { timeoutMs: 60_000, patienceMs: 0, tries: 1, lab });
    const words = await createPublicClient({ transport }).getChainId().catch(rpcWordsOf);
    assert.match(`${words}`, /certificate is not the lab's/);
    assert.deepEqual(requests, ["/network.json"]);
  });

  it("vouches for no other origin, even one that the certificate names", async (t) => {
    const { lab } = await serveSelfSigned(t, (_request, response) => response.writeHead(204).end());
    assert.equal((await labFetch(lab)(lab.url)).status, 204);
    await assert.rejects(labFetch(lab)(lab.url.replace("127.0.0.1", "localhost")), (error: Error) =>
      /self.signed/.test(`${error.cause}`),
    );
  });

  it("gives up on a silent server when the caller does", async (t) => {
    const caller = new AbortController();
    const { lab } = await serveSelfSigned(t, () => caller.abort());
    await assert.rejects(labFetch(lab)(lab.url, { signal: caller.signal }), { name: "AbortError" });
  });

  it("is one certificate at an https origin, with the usual fingerprint", async (t) => {
    const { lab } = await serveSelfSigned(t, () => undefined);
    const { fingerprint256 } = new X509Certificate(lab.certificate);
    assert.equal(certificateFingerprint(lab.certificate), fingerprint256.replaceAll(":", "").toLowerCase());
    const edits = [
      {},
      { url: "http://gpu1" },
      { url: `${lab.url}/x` },
      { certificate: lab.certificate.repeat(2) },
    ];
    assert.deepEqual(
      edits.map((edit) => networkSchema.shape.lab.safeParse({ ...lab, ...edit }).success),
      [true, false, false, false],
    );
  });
});
