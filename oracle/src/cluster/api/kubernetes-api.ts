import { request as httpRequest, type IncomingMessage, type RequestOptions } from "node:http";
import { Agent, request as httpsRequest } from "node:https";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { KubeConfig, V1Job, V1Namespace, V1Node, V1Pod } from "@kubernetes/client-node";
import { ApiError, apiError } from "./api-errors.ts";

/** The JSON form of a @kubernetes/client-node type, with dates as RFC 3339 strings. */
export type AsJson<T> = T extends Date
  ? string
  : T extends readonly (infer Item)[]
    ? AsJson<Item>[]
    : T extends object
      ? { [Key in keyof T]: AsJson<T[Key]> }
      : T;
export type JobJson = AsJson<V1Job>;
export type NamespaceJson = AsJson<V1Namespace>;
export type KubeNodeJson = AsJson<V1Node>;
export type PodJson = AsJson<V1Pod>;

export interface VersionedList<T> {
  readonly items: T[];
  /** The `resourceVersion` of the list. */
  readonly version: number;
}
type ListMeta = { readonly continue?: string; readonly resourceVersion?: string };

/** The daemon's field manager name for server-side apply. It owns only the fields that it applied. */
export const FIELD_MANAGER = "dekuper-oracle";

type Query = Readonly<Record<string, string | number | boolean | undefined>>;
interface CallOptions {
  readonly query?: Query;
  readonly body?: unknown;
  readonly contentType?: string;
  readonly signal: AbortSignal;
}
interface KubernetesObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata?: { readonly name?: string; readonly namespace?: string };
}

/** Maximum size of a response that is read into memory, in bytes. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;
/** Objects per page of a list. */
const LIST_PAGE_SIZE = 500;
const MAX_RETRY_DELAY_MS = 2_000;

/**
 * A Kubernetes API client on Node's own HTTP client, which uses @kubernetes/client-node only for kubeconfig and
 * credentials. Log and watch streams need back-pressure, and a catchable error when a connection breaks. That library's
 * `Log` and `Watch` provide neither.
 */
export class KubernetesApi {
  private readonly config: () => KubeConfig;
  private readonly callTimeoutMs: number;
  readonly onRequest: ((verb: string) => void) | undefined;
  /** Keeps idle connections for ten seconds. client-node's agent makes a TLS handshake for each request. */
  private readonly agent = new Agent({ keepAlive: true, timeout: 10_000, maxFreeSockets: 4 });

  /** `callTimeoutMs` limits every call except streams. `onRequest` is called for every request. */
  constructor(
    config: KubeConfig | (() => KubeConfig),
    callTimeoutMs = 15_000,
    onRequest?: (verb: string) => void,
  ) {
    this.config = typeof config === "function" ? config : () => config;
    this.callTimeoutMs = callTimeoutMs;
    this.onRequest = onRequest;
  }

  /** The API server's address, such as `https://127.0.0.1:6443`. */
  get server(): string {
    const cluster = this.config().getCurrentCluster();
    if (cluster === null) throw new TypeError("the kubeconfig names no current cluster");
    return cluster.server;
  }

  /** TLS and credentials of a connection to the API server. */
  async credentials(): Promise<RequestOptions> {
    const options: RequestOptions = {};
    await this.config().applyToHTTPSOptions(options);
    return options;
  }

  get<T>(path: string, signal: AbortSignal): Promise<T> {
    return this.call<T>("GET", path, { signal });
  }

  /** Lists all objects of a kind under a path, page by page, from one consistent snapshot. */
  async list<T>(path: string, query: Query, signal: AbortSignal): Promise<T[]> {
    return (await this.listing<T>(path, query, signal)).items;
  }

  /** Like `list`, but also returns the list's `resourceVersion`. */
  async listing<T>(path: string, query: Query, signal: AbortSignal): Promise<VersionedList<T>> {
    const items: T[] = [];
    for (let next: string | undefined; ;) {
      const page = await this.call<{ items: T[]; metadata?: ListMeta }>("GET", path, {
        query: { ...query, limit: LIST_PAGE_SIZE, continue: next },
        signal,
      });
      items.push(...page.items);
      next = page.metadata?.continue;
      if (!next) return { items, version: Number(page.metadata?.resourceVersion) };
    }
  }

  /** Applies an object with server-side apply. It does not force, so changing another manager's field is a conflict. */
  apply<T extends KubernetesObject>(object: T, signal: AbortSignal): Promise<AsJson<T>> {
    return this.write<AsJson<T>>("PATCH", objectPath(object), {
      query: { fieldManager: FIELD_MANAGER },
      body: object,
      contentType: "application/apply-patch+yaml",
      signal,
    });
  }

  /** Creates an object. Fails with a conflict if it exists. `dryRun` only tests whether the cluster would accept it. */
  create<T extends KubernetesObject>(object: T, signal: AbortSignal, dryRun = false): Promise<AsJson<T>> {
    return this.write<AsJson<T>>("POST", objectPath(object, true), {
      query: { fieldManager: FIELD_MANAGER, dryRun: dryRun ? "All" : undefined },
      body: object,
      signal,
    });
  }

  /** Changes some fields of an object; null removes one (RFC 7396). */
  merge(path: string, change: object, signal: AbortSignal): Promise<unknown> {
    return this.call("PATCH", path, {
      query: { fieldManager: FIELD_MANAGER },
      body: change,
      contentType: "application/merge-patch+json",
      signal,
    });
  }

  replace<T extends KubernetesObject>(object: T, signal: AbortSignal): Promise<T> {
    return this.call<T>("PUT", objectPath(object), {
      query: { fieldManager: FIELD_MANAGER },
      body: object,
      signal,
    });
  }

  /** Deletes an object, or all objects of a collection. With a `uid`, it does not delete a newer object of the same name. */
  delete(
    path: string,
    uid: string | undefined,
    signal: AbortSignal,
    gracePeriodSeconds?: number,
  ): Promise<unknown> {
    return this.call("DELETE", path, {
      body: {
        ...(uid === undefined ? {} : { preconditions: { uid } }),
        propagationPolicy: "Background",
        gracePeriodSeconds,
      },
      signal,
    });
  }

  /** Sends a write, and retries if a new namespace is not found: in many Kubernetes versions, admission reads it from a cache. */
  private async write<T>(method: string, path: string, options: CallOptions): Promise<T> {
    for (let waitMs = 100; ; waitMs *= 2) {
      try {
        return await this.call<T>(method, path, options);
      } catch (error) {
        const isEarly = error instanceof ApiError && /^namespaces? "[^"]+" not found/.test(error.message);
        if (!isEarly || waitMs > MAX_RETRY_DELAY_MS) throw error;
      }
      await sleep(waitMs, undefined, { signal: options.signal });
    }
  }

  async call<T>(method: string, path: string, options: CallOptions): Promise<T> {
    const signal = AbortSignal.any([options.signal, AbortSignal.timeout(this.callTimeoutMs)]);
    const answer = await this.send(method, path, { ...options, signal });
    const chunks: Uint8Array[] = [];
    let size = 0;
    for await (const chunk of answer as AsyncIterable<Uint8Array>) {
      size += chunk.length;
      if (size > MAX_RESPONSE_BYTES) throw new Error(`the answer has more than ${MAX_RESPONSE_BYTES} bytes`);
      chunks.push(chunk);
    }
    return JSON.parse(Buffer.concat(chunks).toString("utf8")) as T;
  }

  /** Returns the API server's time in Unix milliseconds. Kubernetes Lease objects expire by this clock, not the local one. */
  async clock(signal: AbortSignal): Promise<number> {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(this.callTimeoutMs)]);
    const answer = await this.send("GET", "/version", { signal: limited });
    await buffer(answer);
    return Date.parse(answer.headers.date ?? "");
  }

  /** Returns a response's body as a stream. A slow reader slows down the sender. The stream fails if the connection breaks. */
  async *stream(path: string, query: Query, signal: AbortSignal): AsyncGenerator<Uint8Array, void, void> {
    const answer = await this.send("GET", path, { query, signal });
    yield* answer as AsyncIterable<Uint8Array>;
    if (!answer.complete) throw new Error("the connection broke");
  }

  private async send(method: string, path: string, options: CallOptions): Promise<IncomingMessage> {
    options.signal.throwIfAborted();
    this.onRequest?.(method.toLowerCase());
    const url = new URL(this.server.replace(/\/$/, "") + path);
    for (const [key, value] of Object.entries(options.query ?? {})) {
      if (value !== undefined) url.searchParams.set(key, String(value));
    }
    const credentials = await this.credentials();
    const body = options.body === undefined ? undefined : JSON.stringify(options.body);
    const headers = {
      ...credentials.headers,
      accept: "application/json, */*",
      ...(body === undefined
        ? {}
        : {
            "content-type": options.contentType ?? "application/json",
            "content-length": Buffer.byteLength(body),
          }),
    };
    const send = url.protocol === "http:" ? httpRequest : httpsRequest;
    if (send === httpsRequest && !this.config().getCurrentCluster()?.proxyUrl) credentials.agent = this.agent;
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = send(url, { ...credentials, method, headers, signal: options.signal }, resolve);
      outgoing.once("socket", (socket) => socket.setKeepAlive(true, 15_000));
      outgoing.once("error", (error: NodeJS.ErrnoException) => {
        // The server has closed an idle connection just now. Only a GET is safe to repeat.
        const isStale = outgoing.reusedSocket && error.code === "ECONNRESET" && method === "GET";
        const isUnanswered = outgoing.listenerCount("response") > 0;
        return isStale && isUnanswered ? resolve(this.send(method, path, options)) : reject(error);
      });
      outgoing.end(body);
    });
    const status = answer.statusCode ?? 0;
    if (status >= 200 && status < 300) return answer;
    throw apiError(status, (await buffer(answer)).toString("utf8"));
  }
}

const RESOURCE_PATHS_BY_KIND: Readonly<Record<string, string>> = {
  Namespace: "/api/v1/namespaces",
  ServiceAccount: "serviceaccounts",
  Secret: "secrets",
  NetworkPolicy: "networkpolicies",
  Pod: "pods",
  Job: "jobs",
  PodGroup: "podgroups",
  Lease: "leases",
  SelfSubjectAccessReview: "selfsubjectaccessreviews",
};

/** Returns the API path of an object, or with `collection` the path under which to create it. */
export function objectPath(object: KubernetesObject, collection = false): string {
  const plural = RESOURCE_PATHS_BY_KIND[object.kind ?? ""];
  if (plural === undefined) throw new TypeError(`the oracle makes no ${object.kind}`);
  const name = collection ? "" : `/${object.metadata?.name}`;
  if (plural.startsWith("/")) return plural + name;
  const version = object.apiVersion ?? "v1";
  const root = version.includes("/") ? `/apis/${version}` : `/api/${version}`;
  const namespace = object.metadata?.namespace;
  return `${root}${namespace === undefined ? "" : `/namespaces/${namespace}`}/${plural}${name}`;
}
