import { X509Certificate } from "node:crypto";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { type AnswerOf, type Digest, encodeAnswer } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { serveSelfSigned } from "../../protocol/test/tls-server.ts";

/** A part server that keeps parts in `parts`. It accepts every ticket. */
export async function startFakePartServer(t: TestContext, parts: Map<Digest, Uint8Array>) {
  const { server, lab } = await serveSelfSigned(t, async (request, response) => {
    const name = /0x\w+/.exec(request.url ?? "")?.[0] as Digest;
    if (request.method === "GET") return void response.end(parts.get(name));
    if (request.method === "PUT") parts.set(name, new Uint8Array(await buffer(request)));
    response.end(encodeAnswer("put", { isThere: parts.has(name) }));
  });
  const access: AnswerOf<"parts"> = {
    port: (server.address() as AddressInfo).port,
    identity: "a consumer",
    key: zeroHash,
    certificate: new X509Certificate(lab.certificate).raw.toString("base64"),
  };
  return { access, stop: async () => server.close().closeAllConnections() };
}
