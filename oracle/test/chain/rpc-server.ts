import { once } from "node:events";
import { createServer, request as send } from "node:http";
import type { AddressInfo } from "node:net";
import { json, text } from "node:stream/consumers";
import type { TestContext } from "node:test";

/** An error that an RPC answers with. */
export class RpcFault extends Error {
  readonly code: number;
  readonly data: unknown;

  constructor(code: number, message: string, data?: unknown) {
    super(message);
    this.code = code;
    this.data = data;
  }
}

/** Answers one method; what it throws as `RpcFault` is answered as an error. */
export type Handler = (...params: never[]) => unknown;

/** `answers`: as it should. `down`: HTTP 503. `limited`: HTTP 429. `hangs`: never. `garbage`: not JSON. */
export type Mood = "answers" | "down" | "limited" | "hangs" | "garbage";

interface Request {
  readonly id: number;
  readonly method: string;
  readonly params?: never[];
}

/** A JSON-RPC server of a test: answers what the test sets, and passes the rest on to `upstream`. */
export class RpcServer {
  readonly url: string;
  readonly handlers: Map<string, Handler>;
  /** Every method that was asked for. */
  readonly asked: string[] = [];
  /** Every method whose handler has ended. */
  readonly handled: string[] = [];
  /** How many HTTP requests have come, in any mood. */
  requests = 0;
  mood: Mood = "answers";
  /** Called with each request that the mood `hangs` leaves without an answer. */
  onHang: () => void = () => undefined;
  private readonly upstream: string | undefined;

  private constructor(url: string, handlers: Map<string, Handler>, upstream: string | undefined) {
    this.url = url;
    this.handlers = handlers;
    this.upstream = upstream;
  }

  static async start(
    t: Pick<TestContext, "after">,
    handlers: Record<string, Handler>,
    upstream?: string,
  ): Promise<RpcServer> {
    // Only clients close idle connections: after a stall, the server would close one that has just been used again.
    const http = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
      const body = await text(request).catch(() => undefined);
      if (body === undefined) return; // the client has given up
      rpc.requests++;
      const { mood } = rpc;
      if (mood === "hangs") return rpc.onHang();
      if (mood === "down" || mood === "limited") {
        response.statusCode = mood === "down" ? 503 : 429;
        return response.end();
      }
      if (mood === "garbage") return response.end("<html>");
      const parsed = JSON.parse(body) as Request | Request[];
      const answer = Array.isArray(parsed)
        ? await Promise.all(parsed.map((one) => rpc.answer(one)))
        : await rpc.answer(parsed);
      response.setHeader("content-type", "application/json");
      response.end(JSON.stringify(answer));
    });
    await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
    const rpc = new RpcServer(
      `http://127.0.0.1:${(http.address() as AddressInfo).port}`,
      new Map(Object.entries(handlers)),
      upstream,
    );
    t.after(() => http.close().closeAllConnections());
    return rpc;
  }

  count(method: string): number {
    return this.asked.filter((asked) => asked === method).length;
  }

  private async answer({ id, method, params = [] }: Request): Promise<object> {
    this.asked.push(method);
    const handler = this.handlers.get(method);
    try {
      if (handler !== undefined) return { jsonrpc: "2.0", id, result: (await handler(...params)) ?? null };
      if (this.upstream !== undefined) return await this.pass({ id, method, params });
      throw new RpcFault(-32601, `the method ${method} does not exist`);
    } catch (error) {
      if (!(error instanceof RpcFault)) throw error;
      const { code, message, data } = error;
      return { jsonrpc: "2.0", id, error: { code, message, ...(data === undefined ? {} : { data }) } };
    } finally {
      this.handled.push(method);
    }
  }

  private async pass(request: Request): Promise<object> {
    // Node's own client needs far less processor time than fetch.
    const call = send(this.upstream as string, {
      method: "POST",
      headers: { "content-type": "application/json" },
    });
    const [answer] = await once(call.end(JSON.stringify({ jsonrpc: "2.0", ...request })), "response");
    return (await json(answer)) as object;
  }
}
