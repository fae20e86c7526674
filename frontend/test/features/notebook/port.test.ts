import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { connect } from "node:net";
import { buffer } from "node:stream/consumers";
import { after, afterEach, before, beforeEach, describe, it } from "node:test";
import { WebSocketServer } from "ws";
import type { PortStream } from "../../../features/notebook/connection.ts";
import { PortHttpClient } from "../../../features/notebook/port-http.ts";
import { openSocket } from "../../../features/notebook/port-socket.ts";

describe("a page's requests to a worker's port", () => {
  let connections = 0;
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const body = await buffer(request);
    if (request.url === "/huge")
      return void response.writeHead(200, { "content-length": 2 ** 40 }).write("a");
    if (request.url === "/until-the-end") return void request.socket.end("HTTP/1.0 200 OK\r\n\r\nall of it");
    if (request.url === "/chunks") response.write("first ");
    response.end(`${request.method} ${request.headers.authorization} ${body}`);
  }).on("connection", () => connections++);
  new WebSocketServer({ server }).on("connection", (socket) =>
    socket.on("message", (data: Buffer, binary) => {
      if (data.toString() === "bye") return socket.close();
      socket.ping();
      socket.send(data.subarray(0, 1), { binary, fin: false });
      socket.once("pong", () => socket.send(data.subarray(1), { binary }));
    }),
  );
  const dial = async (): Promise<PortStream> => {
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    await once(socket, "connect");
    return {
      write: async (bytes) => void socket.write(bytes),
      close: () => socket.destroy(),
      async *pieces() {
        for await (const bytes of socket) yield { stream: "stdout", bytes };
      },
    };
  };
  let http: PortHttpClient;
  const text = async (path: string, method = "GET", body?: string): Promise<string> => {
    const answer = await http.fetch({
      method,
      path,
      headers: [["Authorization", "theirs"]],
      body: Buffer.from(body ?? ""),
    });
    return Buffer.from(answer.body).toString();
  };

  before(() => once(server.listen(0, "127.0.0.1"), "listening"));
  beforeEach(() => {
    connections = 0;
    http = new PortHttpClient(dial, [
      ["host", "localhost"],
      ["authorization", "ours"],
    ]);
  });
  afterEach(() => http.close());
  after(() => server.close().closeAllConnections());

  it("share six connections, and carry the app's token in place of the page's", async () => {
    const bodies = Array.from({ length: 40 }, (_, at) => "x".repeat(at * 5_000));
    assert.deepEqual(
      await Promise.all(bodies.map((body) => text("/", "PUT", body))),
      bodies.map((body) => `PUT ours ${body}`),
    );
    assert.equal(connections, 6);
  });

  it("read answers in chunks, without a length and without a body, also after the server has closed idle connections", async () => {
    await Promise.all([text("/"), text("/")]);
    server.closeIdleConnections();
    assert.equal(await text("/chunks"), "first GET ours ");
    assert.equal(await text("/until-the-end"), "all of it");
    assert.equal(await text("/", "HEAD"), "");
  });

  it("refuse an answer that would fill the memory, and a line break in a path", async () => {
    await assert.rejects(text("/huge"), { code: "MESSAGE_INVALID" });
    await assert.rejects(text("/ HTTP/1.1\r\n"), { code: "USAGE" });
  });

  it("carry a WebSocket's texts and bytes of each length, with fragments and pings", async () => {
    const socket = await openSocket(http, "/kernel", ["v1", "v0"]);
    assert.equal(socket.protocol, "v1");
    const messages = socket.messages();
    for (const message of [
      "ä€",
      ...[125, 126, 127, 65_536, 70_000].map((length) => new Uint8Array(length).fill(7)),
    ]) {
      await socket.send(message);
      assert.deepEqual((await messages.next()).value, message);
    }
    await socket.send("bye");
    assert.equal((await messages.next()).done, true);
  });
});
