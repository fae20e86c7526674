import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { text as readText } from "node:stream/consumers";
import { KubernetesError } from "../errors.ts";

export interface ApiRequest {
  method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  body?: unknown;
  contentType?: string;
  /** Default: a minute, as in the API server. */
  timeoutMs?: number;
  signal?: AbortSignal;
}

/**
 * A minimal API client for the supervisor. The full client library would double the memory of this process,
 * which runs as long as the cluster.
 */
export class ApiClient {
  readonly #server: string;
  readonly #agent: Agent;

  /** Connects as the administrator to a server such as `https://10.213.0.2:6443`. */
  constructor(server: string, pkiDir: string) {
    const file = (name: string): Buffer => readFileSync(join(pkiDir, name));
    this.#server = server;
    this.#agent = new Agent({
      ca: file("ca.crt"),
      cert: file("admin.crt"),
      key: file("admin.key"),
      keepAlive: true,
    });
  }

  /** Sends one request. Returns parsed JSON, or text if it is not JSON. */
  async call<T>(path: string, options: ApiRequest = {}): Promise<T> {
    const response = await this.#open(path, options);
    const text = await readText(response);
    const status = response.statusCode ?? 0;
    if (status < 200 || status > 299) {
      throw new KubernetesError("API_FAILED", `${options.method ?? "GET"} ${path} answered ${status}`, {
        details: { status, body: text.slice(0, 1000) },
      });
    }
    return (response.headers["content-type"]?.includes("json") ? JSON.parse(text) : text) as T;
  }

  /** Calls `onEvent` for each event of a watch until the server ends it. */
  async watch(path: string, signal: AbortSignal, onEvent: (event: unknown) => void): Promise<void> {
    const response = await this.#open(path, { signal, timeoutMs: 120_000 });
    let partial = "";
    for await (const chunk of response.setEncoding("utf8")) {
      const lines = (partial + chunk).split("\n");
      partial = lines.pop() ?? "";
      for (const line of lines) if (line) onEvent(JSON.parse(line));
    }
  }

  #open(
    path: string,
    { method = "GET", body, contentType, timeoutMs = 60_000, signal }: ApiRequest,
  ): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const call = request(`${this.#server}${path}`, {
        agent: this.#agent,
        method,
        headers: { accept: "application/json", "content-type": contentType ?? "application/json" },
        ...(signal ? { signal } : {}),
      });
      // This also ends a silent watch. The next list then finds changes that the watch missed.
      call.setTimeout(timeoutMs, () => call.destroy(new Error(`no answer within ${timeoutMs} ms`)));
      call.on("response", resolve);
      call.on("error", (cause) => {
        reject(new KubernetesError("API_FAILED", `${method} ${path}: ${cause.message}`, { cause }));
      });
      call.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }
}
