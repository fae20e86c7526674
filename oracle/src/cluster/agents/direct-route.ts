import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { get } from "node:http";
import { connect, isIPv6 } from "node:net";
import type { Duplex } from "node:stream";
import { isDekuperError } from "@dekuper/protocol";
import type { AgentSshEndpoint, PodEndpoint } from "../driver.ts";
import type { AgentCaller } from "./agent-request.ts";
import { openTunnel, tunnelCredentialsSchema } from "./tunnel.ts";

/** TCP port of the agents. */
export const AGENT_PORT = 29_399;
/** Time limit for connecting to a pod, in milliseconds. */
const CONNECT_TIMEOUT_MS = 3_000;
/** How long to avoid direct connections after a pod failed to answer. The other pods are usually unreachable too. */
const UNREACHABLE_BACKOFF_MS = 5 * 60_000;
const REQUEST_TIMEOUT_MS = 15_000;
/** How many times a direct transfer is tried before it falls back to the API server. */
const MAX_TRANSFER_ATTEMPTS = 2;
/** Error codes that point to the pod, unlike local errors such as too many open files. `ABORT_ERR` is the timeout. */
const UNREACHABLE_ERROR_CODES = ["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "ABORT_ERR"];

/** The result of probing an agent. */
export type AgentReachability = "reached" | "busy" | "not reached" | "unknown";

/** What is known about whether the daemon can reach the cluster's pod IP addresses. */
export interface PodNetworkState {
  /** When a pod last failed to answer, as a `performance.now()` timestamp. */
  silentAt?: number;
  /** True once a pod has answered. A silent pod then says nothing about the others: it may just have been deleted. */
  hasAnswered?: boolean;
}

/** Tells whether direct connections are paused because a pod recently failed to answer. */
export function wasRecentlyUnreachable({ silentAt = Number.NEGATIVE_INFINITY }: PodNetworkState): boolean {
  return performance.now() - silentAt < UNREACHABLE_BACKOFF_MS;
}

/**
 * Lets the chunk store exchange chunks with an agent over TCP at the pod's IP address, which is many times faster than
 * going through the API server. Chunks are already encrypted, so no TLS is needed. Requests are authorised by a token sent
 * over the agent's exec connection. If the pod is unreachable, chunks use that connection instead.
 */
export class DirectPodRoute {
  private readonly address: string;
  private readonly network: PodNetworkState;
  private token: Promise<string | undefined> | undefined;
  private readonly secret = randomBytes(32).toString("hex");
  private hasAnswered = false;

  constructor(address: string, network: PodNetworkState) {
    this.address = address;
    this.network = network;
  }

  /** Runs `move` over the direct route. Returns undefined if the caller must fall back to the exec connection. */
  async transfer<Result>(
    link: AgentCaller,
    move: (pod: PodEndpoint) => Promise<Result>,
  ): Promise<{ readonly result: Result } | undefined> {
    for (let tries = 0; tries < MAX_TRANSFER_ATTEMPTS; tries++) {
      const token = await this.opened(link);
      if (token === undefined) break;
      try {
        return { result: await move({ address: this.hostAndPort, token }) };
      } catch (error) {
        if (!isDekuperError(error, "PEER_UNREACHABLE")) throw error;
      }
    }
    this.token = this.hasAnswered ? undefined : this.token; // the next transfer probes the pod again
    return undefined;
  }

  /** Opens a TLS tunnel to the agent that can replace the exec connection. Returns undefined if that is not possible. */
  async tunnel(link: AgentCaller, signal: AbortSignal): Promise<Duplex | undefined> {
    if ((await this.opened(link)) === undefined) return undefined;
    const until = AbortSignal.any([signal, AbortSignal.timeout(CONNECT_TIMEOUT_MS)]);
    return openTunnel(link, { host: this.address, port: AGENT_PORT }, until).catch(() => undefined);
  }

  /** Tells the agent to accept one ssh connection. Returns undefined if it is unreachable. */
  async admitSsh(link: AgentCaller, signal: AbortSignal): Promise<AgentSshEndpoint | undefined> {
    if ((await this.opened(link)) === undefined) return undefined;
    const answer = await link.ask({ method: "POST", path: "/ssh" }, signal).catch(() => undefined);
    const keys = tunnelCredentialsSchema.safeParse(answer).data;
    return keys && { ...keys, address: this.hostAndPort };
  }

  /**
   * Probes whether the agent is alive. The result is `unknown` if the direct route has never worked, and `busy` if the
   * kernel accepts the connection but the agent does not answer in time.
   */
  async reach(): Promise<AgentReachability> {
    if (!this.hasAnswered) return "unknown";
    // Open a new connection, because the existing ones may all be busy with chunks.
    const socket = connect({
      host: this.address,
      port: AGENT_PORT,
      signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS),
    });
    let isAccepted = false;
    try {
      await once(socket, "connect");
      isAccepted = true;
      socket.write("GET /alive HTTP/1.0\r\n\r\n");
      for await (const first of socket) return /^HTTP\S+ 200 /.test(String(first)) ? "reached" : "unknown";
      return "unknown";
    } catch (error) {
      const { code = "" } = error as NodeJS.ErrnoException;
      if (isAccepted) return code === "ABORT_ERR" ? "busy" : "unknown";
      return UNREACHABLE_ERROR_CODES.includes(code) ? "not reached" : "unknown";
    } finally {
      socket.destroy();
    }
  }

  private get hostAndPort(): string {
    return `${isIPv6(this.address) ? `[${this.address}]` : this.address}:${AGENT_PORT}`;
  }

  private opened(link: AgentCaller): Promise<string | undefined> {
    this.token ??= this.open(link).catch(() => undefined);
    return this.token;
  }

  private async open(link: AgentCaller): Promise<string | undefined> {
    if (wasRecentlyUnreachable(this.network)) return undefined;
    try {
      // The kernel accepts at once, but the agent on a busy machine may answer much later.
      const socket = connect({ host: this.address, port: AGENT_PORT });
      await once(socket, "connect", { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) }).finally(() =>
        socket.destroy(),
      );
      const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
      const [alive] = await once(
        get({ host: this.address, port: AGENT_PORT, path: "/alive", agent: false, signal }),
        "response",
      );
      alive.resume();
    } catch {
      if (!this.network.hasAnswered) this.network.silentAt = performance.now();
      return undefined;
    }
    this.hasAnswered = true;
    this.network.hasAnswered = true;
    const token = this.secret;
    await link.ask(
      { method: "PUT", path: "/direct", body: { token } },
      AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    );
    return token;
  }
}
