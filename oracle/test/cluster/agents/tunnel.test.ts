import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { it } from "node:test";
import { TLSSocket } from "node:tls";
import { unless } from "../../../../test/lib/needs.ts";
import { openTunnel } from "../../../src/cluster/agents/tunnel.ts";

it("the tunnel's token goes only to the certificate that the agent has named", {
  skip: unless("program:openssl"),
}, async (t) => {
  const request = "req -x509 -newkey ed25519 -nodes -subj /CN=agent -keyout - -out -".split(" ");
  const pem = execFileSync("openssl", request, { encoding: "utf8", stdio: "pipe" });
  const heard: Promise<string>[] = [];
  const sockets: Socket[] = [];
  const server = createServer((socket) =>
    socket.once("data", () => {
      socket.write("HTTP/1.1 101 Switching Protocols\r\n\r\n");
      const secure = new TLSSocket(socket, { isServer: true, key: pem, cert: pem }).on(
        "error",
        () => undefined,
      );
      heard.push(
        new Promise((resolve) =>
          secure.once("data", (bytes) => resolve(`${bytes}`)).once("close", () => resolve("")),
        ),
      );
    }),
  ).listen(0, "127.0.0.1");
  server.on("connection", (socket) => sockets.push(socket));
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server, "listening");
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const open = (certificate: string) =>
    openTunnel({ ask: async () => ({ certificate, token: "secret" }) }, address, t.signal);

  await assert.rejects(open("AAAA"), /another program/);
  const tunnel = await open(new X509Certificate(pem).raw.toString("base64"));
  assert.deepEqual(await Promise.all(heard), ["", "secret"]);
  tunnel.destroy();
});
