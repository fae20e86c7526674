/**
 * Keeps websites away from a local chain, where they could mint money and order tasks: `RPC_URL=… CHAIN_URL=… node origin-proxy.ts`.
 * Browsers name the origin of every POST and WebSocket. Anvil's own `--allow-origin` only sets a CORS header, which stops
 * neither WebSockets nor DNS rebinding.
 */
import { Agent, createServer, type IncomingMessage, request, type Server } from "node:http";
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { isLocalOrigin } from "./local-origin.ts";

const REFUSAL = "A local market's chain answers only pages that are served from localhost.\n";

const isAllowed = ({ headers: { origin } }: IncomingMessage): boolean =>
  origin === undefined || isLocalOrigin(origin);

/** Passes on a failure of the chain by breaking the caller's connection, as the chain itself would. */
function originProxy({ hostname, port }: URL): Server {
  const agent = new Agent({ keepAlive: true });
  const server = createServer({ keepAliveTimeout: 600_000 }, (incoming, response) => {
    if (!isAllowed(incoming)) return void response.writeHead(403).end(REFUSAL);
    const { method, url: path, headers } = incoming;
    const outgoing = request({ hostname, port, method, path, headers, agent }, (answer) => {
      answer.on("error", () => response.destroy());
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
    });
    response.on("close", () => response.writableFinished || outgoing.destroy());
    incoming.pipe(outgoing).on("error", () => response.destroy());
  });
  return server.on("upgrade", (incoming, socket, head) => {
    socket.on("error", () => socket.destroy());
    if (!isAllowed(incoming)) return void socket.end(`HTTP/1.1 403 Forbidden\r\n\r\n${REFUSAL}`);
    const chain = connect({ host: hostname, port: Number(port), noDelay: true });
    const headers = Object.entries(incoming.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    chain.write(`${incoming.method} ${incoming.url} HTTP/1.1\r\n${headers.join("")}\r\n`);
    chain.write(head);
    pipeline(socket, chain, socket, () => chain.destroy());
  });
}

if (import.meta.main) {
  const { hostname, port } = new URL(process.env.RPC_URL ?? "");
  originProxy(new URL(process.env.CHAIN_URL ?? "")).listen(Number(port), hostname);
}
