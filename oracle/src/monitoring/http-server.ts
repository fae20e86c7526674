import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import { type AddressInfo, isIP } from "node:net";
import { DekuperError } from "@dekuper/protocol";

/** The data that the daemon serves over HTTP: whether it accepts orders, its metrics, and its state. */
export interface StatusSource {
  /** Returns why the node is not taking orders, or undefined if it is ready. */
  notReady(): string | undefined;
  /** Returns the metrics in Prometheus format, with their content type. */
  metrics(): Promise<{ readonly type: string; readonly body: string }>;
  status(): unknown;
}

/** Serves /healthz, /readyz, /metrics and /status. Throws `PORT_TAKEN` if the port is in use. */
export async function startHttpServer(
  host: string,
  port: number,
  source: StatusSource,
): Promise<{ url: string; stop(): Promise<void> }> {
  const server = createServer((request, response) => {
    const send = ({ code, type, body }: HttpResponse) =>
      response.writeHead(code, { "content-type": type }).end(body);
    if (isRebound(request))
      return send({
        code: 403,
        type: "text/plain",
        body: "on loopback, ask for localhost or an IP address\n",
      });
    handleRequest(request.url ?? "/", source).then(send, (error: unknown) =>
      send({ code: 500, type: "text/plain", body: `${String(error)}\n` }),
    );
  });
  await once(server.listen(port, host), "listening").catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EADDRINUSE") throw error;
    throw new DekuperError("PORT_TAKEN", `Port ${port} on ${host} is in use.`, { details: { host, port } });
  });
  return {
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    stop: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/** A website can point its own name at loopback, and then read these pages as if they were its own. */
function isRebound({ headers, socket }: IncomingMessage): boolean {
  if (!/^((::ffff:)?127\.|::1$)/.test(socket.localAddress ?? "")) return false;
  const name = URL.parse(`http://${headers.host ?? "localhost"}`)?.hostname ?? "";
  return name !== "localhost" && !name.startsWith("[") && isIP(name) === 0;
}

interface HttpResponse {
  readonly code: number;
  readonly type: string;
  readonly body: string;
}

async function handleRequest(target: string, source: StatusSource): Promise<HttpResponse> {
  const text = (code: number, body: string) => ({ code, type: "text/plain", body: `${body}\n` });
  switch (target.split("?", 1)[0]) {
    case "/healthz":
      return text(200, "ok");
    case "/readyz": {
      const reason = source.notReady();
      return text(reason === undefined ? 200 : 503, reason ?? "ok");
    }
    case "/metrics":
      return { code: 200, ...(await source.metrics()) };
    case "/status":
      return { code: 200, type: "application/json", body: JSON.stringify(source.status()) };
    default:
      return text(404, "there are /healthz, /readyz, /metrics and /status");
  }
}
