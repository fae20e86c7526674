import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer, type Socket } from "node:net";
import { Writable } from "node:stream";
import { finished } from "node:stream/promises";
import { beforeEach, describe, it, type TestContext } from "node:test";
import { createSecureContext, TLSSocket } from "node:tls";
import type { AnswerOf } from "@dekuper/protocol";
import { connectSsh, type SshStreams } from "../../../packages/client/src/node/ssh-connection.ts";
import { BEHIND, setProxy, startProxy } from "../../../packages/client/test/connect-proxy.ts";
import { unless } from "../../../test/lib/needs.ts";
import { startChunkServer } from "../../src/peers/chunk-service.ts";
import type { AccessPolicy } from "../../src/peers/peer.ts";
import { address } from "../storage/journal/builders.ts";
import { aStore } from "../stores.ts";
import { until } from "../until.ts";

const request = "req -x509 -newkey ed25519 -nodes -subj /CN=agent -keyout - -out -".split(" ");
const skip = unless("program:openssl");
const pem = skip ? "" : execFileSync("openssl", request, { encoding: "utf8", stdio: "pipe" });
const keys = { certificate: pem && new X509Certificate(pem).raw.toString("base64"), token: "secret" };
const GREETING = "SSH-2.0-echo\r\n";

/** An agent whose sshd echoes. `tokens` has an entry for each connection. */
async function aPod(t: TestContext) {
  const tokens: Promise<string>[] = [];
  const sessions: TLSSocket[] = [];
  const secureContext = createSecureContext({ key: pem, cert: pem });
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    socket.once("data", () => {
      socket.write("HTTP/1.1 101 Switching Protocols\r\n\r\n");
      const secure = new TLSSocket(socket, { isServer: true, secureContext }).on("error", () => undefined);
      const { promise, resolve } = Promise.withResolvers<string>();
      tokens.push(promise);
      sessions.push(secure);
      secure.once("end", () => secure.end()).once("close", () => resolve(""));
      secure.once("data", (token) => {
        resolve(`${token}`);
        if (`${token}` !== keys.token) return void secure.end();
        secure.write(GREETING);
        secure.pipe(secure);
      });
    }),
  ).listen(0, "127.0.0.1");
  const end = () => {
    server.close();
    for (const session of sessions) session.destroy();
  };
  t.after(end);
  await once(server, "listening");
  return { at: `127.0.0.1:${(server.address() as AddressInfo).port}`, tokens, end };
}

describe("ssh through the part server", { skip }, () => {
  let counted: number;
  let chunkServer: Awaited<ReturnType<typeof startChunkServer>>;
  beforeEach(async (t) => {
    counted = 0;
    chunkServer = await startChunkServer({
      host: "127.0.0.1",
      port: 0,
      store: await aStore(t as TestContext),
      policy: {} as AccessPolicy,
      count: (event, by = 1) => {
        if (event === "session_bytes") counted += by;
      },
    });
  });
  const wayTo = async (pod: { at: string }, consumer = address(1)) => ({
    ...keys,
    ...(await chunkServer.route(consumer, pod.at)),
  });
  /** Connects a client whose bytes come over a socket, and which reads slowly. */
  const connect = async (t: TestContext, way: AnswerOf<"ssh">, bytes?: Buffer, host = "127.0.0.1") => {
    const client = createServer((socket) => bytes && socket.end(bytes)).listen(0, "127.0.0.1");
    t.after(() => client.close());
    await once(client, "listening");
    const [heard, leave] = [[] as Buffer[], new AbortController()];
    const write = (piece: Buffer, _: unknown, done: () => void) =>
      setTimeout(() => {
        heard.push(Buffer.from(piece));
        done();
      });
    const streams: SshStreams = {
      input: (options) =>
        createConnection({ ...options, host: "127.0.0.1", port: (client.address() as AddressInfo).port }),
      output: new Writable({ write }),
    };
    const { ended } = await connectSsh(host, way, streams, AbortSignal.any([t.signal, leave.signal]));
    const all = ended.then(() => finished(streams.output.end())).then(() => Buffer.concat(heard));
    return { all, leave: () => leave.abort() };
  };

  it("carries all bytes both ways, and counts them", async (t) => {
    const bytes = randomBytes(32 * 2 ** 20);
    const { all } = await connect(t, await wayTo(await aPod(t)), bytes);
    assert.ok((await all).equals(Buffer.concat([Buffer.from(GREETING), bytes])));
    await until(() => counted > 2 * bytes.length);
  });

  it("carries all bytes through a proxy", async (t) => {
    setProxy(t, (await startProxy(t)).host);
    const bytes = randomBytes(8 * 2 ** 20);
    const { all } = await connect(t, await wayTo(await aPod(t)), bytes, BEHIND);
    assert.ok((await all).equals(Buffer.concat([Buffer.from(GREETING), bytes])));
  });

  it("reaches only the ticket's pod, and only once", async (t) => {
    const [pod, other] = [await aPod(t), await aPod(t)];
    await wayTo(other, address(2));
    const way = await wayTo(pod);
    await assert.rejects(connect(t, { ...way, serverName: `x${way.serverName}` }), /Another program/);
    await connect(t, way);
    await assert.rejects(connect(t, way), /Another program/);
    assert.deepEqual([pod.tokens.length, other.tokens.length], [1, 0]);
  });

  it("gives the token to no pod with another certificate, and fails if the pod refuses it", async (t) => {
    const pod = await aPod(t);
    await assert.rejects(connect(t, { ...(await wayTo(pod)), certificate: "AAAA" }), /Another program/);
    await assert.rejects(connect(t, { ...(await wayTo(pod)), token: "wrong" }), /starts no sshd/);
    assert.deepEqual(await Promise.all(pod.tokens), ["", "wrong"]);
  });

  it("gives up on a port that closes the connection, or that does not answer", async (t) => {
    const way = await wayTo(await aPod(t));
    const server = createServer().listen(0, "127.0.0.1");
    t.after(() => server.close());
    await once(server, "listening");
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const fails = async (then: (socket: Socket) => void) => {
      const { port } = server.address() as AddressInfo;
      server.once("connection", (socket) => socket.once("data", () => then(socket)));
      await assert.rejects(connect(t, { ...way, port }), /leads to no worker/);
    };
    await fails((socket) => socket.destroy());
    await fails(() => t.mock.timers.tick(15_000));
  });

  it("ends with the pod", async (t) => {
    const pod = await aPod(t);
    const [{ all }, unused] = [await connect(t, await wayTo(pod)), await wayTo(pod)];
    pod.end();
    assert.equal(`${await all}`, GREETING);
    await assert.rejects(connect(t, unused), /leads to no worker/);
  });

  it("lets one consumer have 64 connections at a time", async (t) => {
    const pod = await aPod(t);
    const open = async (consumer: number) => connect(t, await wayTo(pod, address(consumer)));
    const first = await open(3);
    for (let more = 0; more < 63; more++) await open(3);
    await assert.rejects(open(3), /leads to no worker/);
    await open(4);
    first.leave();
    await until(() => open(3).then(Boolean, () => false));
  });
});
