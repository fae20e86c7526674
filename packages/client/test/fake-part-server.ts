import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { type AnswerOf, type Digest, encodeAnswer, PART_SERVER_TLS } from "@dekuper/protocol";
import { bytesToHex } from "viem";

/** A part server that keeps parts in `parts`. It accepts every client that has its key. */
export async function startFakePartServer(parts: Map<Digest, Uint8Array>) {
  const key = randomBytes(32);
  const server = createServer({ ...PART_SERVER_TLS, pskCallback: () => key }, async (request, response) => {
    const name = /0x\w+/.exec(request.url ?? "")?.[0] as Digest;
    if (request.method === "GET") return void response.end(parts.get(name));
    if (request.method === "PUT") parts.set(name, new Uint8Array(await buffer(request)));
    response.end(encodeAnswer("put", { isThere: parts.has(name) }));
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const access: AnswerOf<"parts"> = {
    port: (server.address() as AddressInfo).port,
    identity: "a consumer",
    key: bytesToHex(key),
  };
  return {
    access,
    stop: async () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
