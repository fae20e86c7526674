import assert from "node:assert/strict";
import { once } from "node:events";
import type { RequestListener } from "node:http";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { describe, it, type TestContext } from "node:test";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { unless } from "../../../../test/lib/needs.ts";
import { type Lab, type Network, networkSchema } from "../../src/chain/deployment.ts";
import { WrongCertificateError } from "../../src/chain/lab-fetch.ts";
import { signLabFile, verifyLabFile } from "../../src/chain/lab-file.ts";
import { currentNetwork, followingFetch, refreshLab, SERIAL_HEADER } from "../../src/chain/lab-updates.ts";
import { serveSelfSigned } from "../tls-server.ts";

const address = (digit: string) => `0x${digit.repeat(40)}` as const;
const deployment = {
  ...{ chainId: 7, nodeRegistry: address("1"), taskRegistry: address("2"), paymentEscrow: address("3") },
  ...{ token: address("4"), deploymentBlock: 1, deploymentBlockHash: `0x${"5".repeat(64)}` },
};

/** A founder with two servers, which have their own certificates and serve the same file. */
async function aLab(t: TestContext) {
  const founder = privateKeyToAccount(generatePrivateKey());
  const served = { text: "", serial: 0, requests: [] as string[] };
  const listener: RequestListener = (request, response) => {
    served.requests.push(`${request.url}`);
    response.setHeader(SERIAL_HEADER, served.serial);
    response.end(request.url === "/network.json" ? served.text : `https://${request.headers.host}`);
  };
  const [first, second] = [await serveSelfSigned(t, listener), await serveSelfSigned(t, listener)];
  const contentOf = (fields: Partial<Lab>, more: object = {}) => {
    const lab = { ...first.lab, founder: founder.address, ...fields };
    return { name: "lab", local: false, rpcUrls: [`${lab.url}/rpc`], deployment, images: {}, lab, ...more };
  };
  const known = networkSchema.parse(contentOf({ serial: 5 })) as Network & { lab: Lab };
  const publish = async (fields: Partial<Lab>, more?: object, signer = founder): Promise<string> => {
    served.serial = fields.serial ?? 0;
    served.text = await signLabFile(contentOf(fields, more), signer);
    return served.text;
  };
  await publish({ serial: 5 });
  const ask = async (fetch: typeof globalThis.fetch) => (await fetch(`${known.lab.url}/rpc`)).text();
  return { known, served, first, second, publish, ask };
}

describe("a lab's network file", { skip: unless("program:openssl") }, () => {
  it("is refused if it is older, foreign, altered or unsigned", async (t) => {
    const { known, publish } = await aLab(t);
    const stranger = privateKeyToAccount(generatePrivateKey());
    const good = await publish({ serial: 6 }, { fromTheFuture: 1 });
    const verify = (text: string) => verifyLabFile(text, known.lab, known.deployment);
    assert.equal((await verify(good)).content.fromTheFuture, 1);
    for (const [text, message] of [
      [await publish({ serial: 4 }), /is older/],
      [await publish({ serial: 6 }, {}, stranger), /not signed/],
      [await publish({ serial: 6, founder: stranger.address }, {}, stranger), /another lab/],
      [
        await publish({ serial: 6 }, { deployment: { ...deployment, token: address("9") } }),
        /other contracts/,
      ],
      [good.replace('"fromTheFuture": 1', '"fromTheFuture": 2'), /not signed/],
      [good.replace('"signature": "0x', '"signature": "0x00'), /not signed/],
      [good.replace('"signature"', '"note"'), /not signed/],
      ["<html>", /not a lab's/],
    ] as const)
      await assert.rejects(verify(text), { code: "CONFIG_INVALID", message });
  });

  it("is fetched only when an answer names a later number, and before that answer returns", async (t) => {
    const { known, served, publish, ask } = await aLab(t);
    const fetch = followingFetch(known.lab);
    await ask(fetch);
    assert.equal(currentNetwork(known), known);
    await publish({ serial: 6 }, { images: { torch: "new" } });
    await Promise.all([ask(fetch), ask(fetch)]);
    assert.deepEqual(currentNetwork(known).images, { torch: "new" });
    await ask(fetch);
    assert.equal(served.requests.filter((path) => path === "/network.json").length, 1);
  });

  it("changes neither the user's name for the lab, nor their RPCs, nor whom they trust", async (t) => {
    const { known, second, publish } = await aLab(t);
    await publish({ serial: 6, url: second.lab.url }, { endorsers: [{ address: address("6") }] });
    await refreshLab(known);
    const own = { ...known, name: "mine", rpcUrls: ["https://own.example"], publicRpcUrls: known.rpcUrls };
    const { name, rpcUrls, publicRpcUrls, endorsers } = currentNetwork(own);
    assert.deepEqual(
      [name, rpcUrls, publicRpcUrls, endorsers],
      ["mine", own.rpcUrls, [`${second.lab.url}/rpc`], undefined],
    );
  });

  it("does not go back when the server offers an older one", async (t) => {
    const { known, publish } = await aLab(t);
    await publish({ serial: 7 });
    await refreshLab(known);
    await publish({ serial: 6 });
    await assert.rejects(refreshLab(known), /is older/);
    assert.equal(currentNetwork(known).lab.serial, 7);
  });

  it("leads a running client to a new certificate within one request", async (t) => {
    const { known, second, publish, ask } = await aLab(t);
    await publish({ serial: 6 });
    assert.equal(
      await ask(followingFetch({ ...known.lab, certificate: second.lab.certificate })),
      known.lab.url,
    );
  });

  it("gives a server with another certificate nothing but the request for the file", async (t) => {
    const { known, served, second, publish } = await aLab(t);
    await publish(
      { serial: 6, ...second.lab, founder: known.lab.founder },
      {},
      privateKeyToAccount(generatePrivateKey()),
    );
    const fetch = followingFetch({ ...known.lab, url: second.lab.url });
    await assert.rejects(
      fetch(`${second.lab.url}/rpc`),
      ({ cause }: Error) => cause instanceof WrongCertificateError,
    );
    assert.deepEqual(served.requests, ["/network.json"]);
  });

  it("leads a running client to a new address once the old one fails", async (t) => {
    const { known, first, second, publish, ask } = await aLab(t);
    const fetch = followingFetch(known.lab);
    await publish({ serial: 6, ...second.lab, founder: known.lab.founder });
    assert.equal(await ask(fetch), first.lab.url);
    first.server.close().closeAllConnections();
    await assert.rejects(ask(fetch));
    assert.equal(await ask(fetch), second.lab.url);
  });

  it("leaves no connection to a silent server when its refresh is cancelled", async (t) => {
    const { known } = await aLab(t);
    const silent = createServer().listen(0, "127.0.0.1");
    await once(silent, "listening");
    t.after(() => silent.close());
    // The connection's own time limit must not be what ends it.
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const cancel = new AbortController();
    const origin = `https://127.0.0.1:${(silent.address() as AddressInfo).port}`;
    const refused = assert.rejects(refreshLab(known, { origin, signal: cancel.signal }), {
      code: "PEER_UNREACHABLE",
    });
    const [socket] = (await once(silent, "connection")) as [Socket];
    cancel.abort();
    await Promise.all([
      refused,
      new Promise((closed) => socket.resume().on("error", closed).on("close", closed)),
    ]);
  });
});
