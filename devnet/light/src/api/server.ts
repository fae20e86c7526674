/** The cluster's HTTP server: authentication, watches and exec. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { type WebSocket, WebSocketServer } from "ws";
import { isSameSecret } from "../secret.ts";
import type { ClusterSettings } from "../settings.ts";
import type { ApiObject, ChangeType, ObjectStore } from "./objects.ts";
import { handle, type Route, routeOf, StatusError, selectorOf } from "./requests.ts";

/** Channels of the exec protocol, `v5.channel.k8s.io`. */
const CHANNEL = { stdin: 0, stdout: 1, status: 3, close: 255 } as const;
/** The daemon's only exec. It would join its standard streams to the agent's socket, which this server does itself. */
const CONNECT_COMMAND = "/dekuper/bin/agent connect";

export function createApiServer(
  store: ObjectStore,
  { token, isolation }: Pick<ClusterSettings, "token" | "isolation">,
  agentSocketOf: (pod: ApiObject) => string | undefined,
): Server {
  const authenticate = ({ headers, url = "" }: IncomingMessage): URL => {
    if (isSameSecret(headers.authorization, `Bearer ${token}`)) return new URL(url, "http://localhost");
    throw new StatusError(401, "Unauthorized", "Unauthorized");
  };

  const server = createServer(async (request, response) => {
    const send = (code: number, body: object) =>
      response.writeHead(code, { "content-type": "application/json" }).end(JSON.stringify(body));
    try {
      const url = authenticate(request);
      if (url.pathname === "/version" || url.pathname === "/api") return send(200, {});
      const route = routeOf(url);
      if (route.query.has("watch")) return watch(store, route, response);
      const body = JSON.parse((await text(request)) || "{}");
      const { method, headers } = request;
      send(200, handle(store, { ...route, method, contentType: headers["content-type"], body }, isolation));
    } catch (error) {
      const status = statusOf(error);
      send(status.code, status);
    }
  });
  // Longer than a client keeps an idle connection, so that none is closed while a request is on its way.
  server.keepAliveTimeout = 120_000;

  const webSockets = new WebSocketServer({ noServer: true });
  return server.on("upgrade", async (request, socket, head) => {
    socket.on("error", () => socket.destroy());
    try {
      const { namespace, name = "", query } = routeOf(authenticate(request));
      if (query.getAll("command").join(" ") !== CONNECT_COMMAND)
        throw new StatusError(403, "Forbidden", "a light cluster has no exec: use `dekuper shell`");
      const pod = store.get("pods", namespace, name);
      if (pod === undefined) throw new StatusError(404, "NotFound", `pods "${name}" not found`);
      const path = agentSocketOf(pod);
      if (path === undefined) throw new Error(`pod ${name} has not started`);
      const agent = connect(path).on("error", () => agent.destroy());
      socket.on("close", () => agent.destroy());
      await once(agent, "connect");
      webSockets.handleUpgrade(request, socket, head, (client) => relayExec(client, agent));
    } catch (error) {
      const status = statusOf(error);
      socket.end(
        `HTTP/1.1 ${status.code} ${status.reason}\r\nconnection: close\r\n\r\n${JSON.stringify(status)}`,
      );
    }
  });
}

function statusOf(error: unknown): { kind: string; code: number; reason: string; message: string } {
  const { code, reason, message } =
    error instanceof StatusError ? error : new StatusError(500, "InternalError", String(error));
  return { kind: "Status", code, reason, message };
}

/** Streams the current objects, and then each change. */
function watch(store: ObjectStore, route: Route, response: ServerResponse): void {
  const isSelected = selectorOf(route);
  const onChange = (resource: string, type: ChangeType, object: ApiObject): void => {
    if (resource === route.resource && isSelected(object) && !response.writableEnded)
      response.write(`${JSON.stringify({ type, object })}\n`);
  };
  response.flushHeaders();
  for (const object of store.list(route.resource)) onChange(route.resource, "ADDED", object);
  store.on("change", onChange);
  const timer = setTimeout(() => response.end(), Number(route.query.get("timeoutSeconds") ?? 1_800) * 1000);
  response.on("close", () => {
    clearTimeout(timer);
    store.off("change", onChange);
  });
}

function relayExec(client: WebSocket, agent: Socket): void {
  const frame = (channel: number, bytes: Buffer): Buffer => Buffer.concat([Buffer.of(channel), bytes]);
  agent.on("data", (bytes: Buffer) => {
    agent.pause();
    client.send(frame(CHANNEL.stdout, bytes), () => agent.resume());
  });
  agent.on("drain", () => client.resume());
  agent.on("close", () => {
    client.resume();
    client.send(frame(CHANNEL.status, Buffer.from('{"status":"Success"}')), () => client.close());
  });
  client.on("error", () => agent.destroy());
  client.on("message", (bytes: Buffer) => {
    if (bytes[0] === CHANNEL.close) agent.end();
    else if (bytes[0] === CHANNEL.stdin && agent.writable && !agent.write(bytes.subarray(1))) client.pause();
  });
}
