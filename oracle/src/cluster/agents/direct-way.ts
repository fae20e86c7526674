import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { Agent, type IncomingMessage, request as send } from "node:http";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { type AgentCaller, AgentRefusal, type AgentRequest } from "./agent-request.ts";
import { openTunnel } from "./tunnel.ts";

/** TCP port of the agents. */
export const AGENT_PORT = 29_399;
/** Time limit for connecting to a pod, in milliseconds. */
const REACH_MS = 3_000;
/** Pause after a pod did not answer, in milliseconds. Usually the others cannot be reached either. */
const PAUSE_MS = 5 * 60_000;
/** Time limit for an answer of the agent, in milliseconds. */
const ANSWER_MS = 15_000;
/**
 * Maximum time without a byte in either direction, in milliseconds. It is long, because an agent may read a
 * large folder before it sends anything.
 */
const IDLE_MS = 2 * 60_000;
const CONNECTIONS = 4;
const FORBIDDEN = 403;
/** Errors of a connection that are not the daemon's own fault, as too many open files would be. The last is the time limit. */
const NOBODY_THERE = ["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "ABORT_ERR"];

/** The result of a try to reach an agent. */
export type Reach = "reached" | "not reached" | "unknown";

/** State that all pods of a cluster share. */
export interface PodNetwork {
  /** When a pod last did not answer, by `performance.now()`. */
  silentAt?: number;
  /** True once a pod has answered. A silent pod then says nothing about the others: it may just have been deleted. */
  hasAnswered?: boolean;
}

/** Tells whether a pod has not answered lately. */
export function isSilent({ silentAt = Number.NEGATIVE_INFINITY }: PodNetwork): boolean {
  return performance.now() - silentAt < PAUSE_MS;
}

/**
 * Transfers parts to and from one agent over TCP to the pod's address, several times faster than through the
 * API server. Parts are encrypted, so this needs no TLS. A token that was sent over the agent's link
 * authorises the requests. If the pod's address cannot be reached, parts use the link.
 */
export class DirectWay {
  private readonly address: string;
  private readonly network: PodNetwork;
  private readonly connections = new Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  private token: Promise<string | undefined> | undefined;
  private hasAnswered = false;

  constructor(address: string, network: PodNetwork) {
    this.address = address;
    this.network = network;
  }

  /** Returns undefined if the request must use the link. Throws `AgentRefusal`. */
  async request(link: AgentCaller, request: AgentRequest, signal: AbortSignal) {
    if (!/^\/(parts\/|snapshot$)/.test(request.path)) return undefined;
    this.token ??= this.open(link).catch(() => undefined);
    const token = await this.token;
    if (token === undefined) return undefined;
    const answer = await this.send(request, token, signal).catch(() => undefined);
    signal.throwIfAborted();
    if (answer === undefined || answer.statusCode === FORBIDDEN) {
      answer?.destroy();
      this.token = Promise.resolve(undefined);
      return undefined;
    }
    const { statusCode = 0, headers } = answer;
    if (statusCode < 400) return { headers, bytes: answer };
    const { error } = JSON.parse(await text(answer)) as { error: string };
    throw new AgentRefusal(statusCode, error);
  }

  /** Opens a connection that is as good as the link's own. Returns undefined if there can be none. */
  async tunnel(link: AgentCaller, signal: AbortSignal): Promise<Duplex | undefined> {
    this.token ??= this.open(link).catch(() => undefined);
    if ((await this.token) === undefined) return undefined;
    const until = AbortSignal.any([signal, AbortSignal.timeout(REACH_MS)]);
    return openTunnel(link, { host: this.address, port: AGENT_PORT }, until).catch(() => undefined);
  }

  /**
   * Asks the agent whether it is alive. The result is unknown if this way has never worked, or if the kernel
   * accepts the connection and the agent is silent: a busy machine may only have no time for it.
   */
  async reach(): Promise<Reach> {
    if (!this.hasAnswered) return "unknown";
    // The other connections may all be busy with parts.
    const socket = connect({ host: this.address, port: AGENT_PORT, signal: AbortSignal.timeout(REACH_MS) });
    let isAccepted = false;
    try {
      await once(socket, "connect");
      isAccepted = true;
      socket.write("GET /alive HTTP/1.0\r\n\r\n");
      for await (const first of socket) return /^HTTP\S+ 200 /.test(String(first)) ? "reached" : "unknown";
      return "unknown";
    } catch (error) {
      const { code = "" } = error as NodeJS.ErrnoException;
      return !isAccepted && NOBODY_THERE.includes(code) ? "not reached" : "unknown";
    } finally {
      socket.destroy();
    }
  }

  stop(): void {
    this.connections.destroy();
  }

  private async open(link: AgentCaller): Promise<string | undefined> {
    if (isSilent(this.network)) return undefined;
    try {
      // The kernel accepts at once, but the agent on a busy machine may answer much later.
      const socket = connect({ host: this.address, port: AGENT_PORT });
      await once(socket, "connect", { signal: AbortSignal.timeout(REACH_MS) }).finally(() =>
        socket.destroy(),
      );
      const alive = await this.send({ method: "GET", path: "/alive" }, "", AbortSignal.timeout(ANSWER_MS));
      alive.resume();
    } catch {
      if (!this.network.hasAnswered) this.network.silentAt = performance.now();
      return undefined;
    }
    this.hasAnswered = true;
    this.network.hasAnswered = true;
    const token = randomBytes(32).toString("hex");
    await link.ask({ method: "PUT", path: "/direct", body: { token } }, AbortSignal.timeout(ANSWER_MS));
    return token;
  }

  private async send({ method, path, body }: AgentRequest, token: string, signal: AbortSignal) {
    const sent = send({
      host: this.address,
      port: AGENT_PORT,
      agent: this.connections,
      headers: { authorization: `Bearer ${token}` },
      method,
      path,
      signal,
    });
    sent.setTimeout(IDLE_MS, () => sent.destroy(new Error("the pod went silent")));
    const answered = once(sent, "response") as Promise<[IncomingMessage]>;
    if (body === undefined) sent.end();
    else sent.end(body instanceof Uint8Array ? body : JSON.stringify(body));
    const [answer] = await answered;
    return answer;
  }
}
