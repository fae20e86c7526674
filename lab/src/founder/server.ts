/** A lab's one TLS port, with the chain behind it. */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { Server } from "node:net";
import { DekuperError, SERIAL_HEADER } from "@dekuper/protocol";
import { rpcGate } from "../chain/gate.ts";
import { Sequencer } from "../chain/sequencer.ts";
import { PortSlots } from "../membership/port-slots.ts";
import { hostOf, isLoopback, portOf } from "./address.ts";
import { listenAtFormerPorts } from "./former-ports.ts";
import { type Lab, lockServer, pathIn } from "./lab-folder.ts";
import { serialReader } from "./publish.ts";

/** Handlers by path. One that ends with a slash also gets everything below it. */
export type Routes = Readonly<
  Record<string, (request: IncomingMessage, response: ServerResponse) => unknown>
>;

export interface ServerOptions {
  /** Called once the chain answers. What it adds to `cleanup` is closed before the chain. */
  readonly routes?: ((lab: Lab, cleanup: AsyncDisposableStack) => Routes) | undefined;
  readonly log?: ((line: string) => void) | undefined;
  /** Cancels the start. */
  readonly signal?: AbortSignal | undefined;
}

const IDLE_TIMEOUT_MS = 300_000;
/** Clients reuse a connection for 30 seconds. Responses have no limit, since an image may take long. */
const TIMEOUTS = {
  handshakeTimeout: 30_000,
  headersTimeout: 30_000,
  requestTimeout: 60_000,
  keepAliveTimeout: 65_000,
};

export async function startServer(lab: Lab, options: ServerOptions = {}): Promise<AsyncDisposable> {
  const { folder, network } = lab;
  const { log, signal } = options;
  await using cleanup = new AsyncDisposableStack();
  cleanup.use(await lockServer(folder));
  const chain =
    lab.isEmbedded &&
    cleanup.use(
      await Sequencer.start(pathIn(folder, "chain"), { deployment: network.deployment, log, signal }),
    );
  const slots = new PortSlots();
  let routes: Routes = {
    "/network.json": async (_request, response) => {
      const content = await readFile(pathIn(folder, "network"));
      response.writeHead(200, { "content-type": "application/json" }).end(content);
    },
    ...(chain && { "/rpc": rpcGate(chain, undefined, (address) => slots.recognize(address)) }),
  };
  const readSerial = serialReader(folder);
  const pem = await readFile(pathIn(folder, "tls"));
  const server = createServer({ cert: pem, key: pem, ...TIMEOUTS }, async (request, response) => {
    const [path = ""] = /^\/[^/?]*\/?/.exec(request.url ?? "") ?? [];
    try {
      response.setHeader(SERIAL_HEADER, readSerial());
      if (routes[path] === undefined) response.writeHead(404).end("Not found.\n");
      else await routes[path](request, response);
    } catch (error) {
      if (response.destroyed) return; // The client has hung up.
      log?.(`${path} failed: ${(error as Error).message}`);
      if (response.headersSent) response.destroy();
      else response.writeHead(500).end("The founder's log has the cause.\n");
    }
  }).setTimeout(IDLE_TIMEOUT_MS);
  slots.guard(server);
  await listen(server, lab.url);
  server.on("error", ({ message }) => log?.(`A connection was not accepted: ${message}`));
  cleanup.use(await listenAtFormerPorts(lab, server, listen, log));
  cleanup.defer(async () => {
    slots.closeAll();
    await server[Symbol.asyncDispose]();
  });
  routes = { ...routes, ...options.routes?.(lab, cleanup) };
  return cleanup.move();
}

/** Listens on all addresses unless the lab is on loopback, because its host may be a router's, or resolve differently here. */
export async function listen(server: Server, url: string): Promise<void> {
  const port = portOf(url);
  server.listen({ port, ...(isLoopback(url) && { host: hostOf(url) }) });
  await once(server, "listening").catch((cause) => {
    const why = cause.code === "EADDRINUSE" ? "is already in use" : `cannot be opened (${cause.code})`;
    throw new DekuperError("PORT_TAKEN", `Port ${port} ${why}.`, {
      hint: "Free it, or give a new lab another --port above 1023.",
      cause,
    });
  });
}
