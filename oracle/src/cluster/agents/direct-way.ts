import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { get } from "node:http";
import { connect, isIPv6 } from "node:net";
import type { Duplex } from "node:stream";
import { isDekuperError } from "@dekuper/protocol";
import type { PodWay, SshWay } from "../driver.ts";
import type { AgentCaller } from "./agent-request.ts";
import { keysSchema, openTunnel } from "./tunnel.ts";

/** TCP port of the agents. */
export const AGENT_PORT = 29_399;
/** Time limit for connecting to a pod, in milliseconds. */
const REACH_MS = 3_000;
/** Pause after a pod did not answer, in milliseconds. Usually the others cannot be reached either. */
const PAUSE_MS = 5 * 60_000;
/** Time limit for an answer of the agent, in milliseconds. */
const ANSWER_MS = 15_000;
/** Tries of a transfer before it takes the link. */
const TRIES = 2;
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
 * Lets the store move parts to and from one agent over TCP to the pod's address, many times faster than through the
 * API server. Parts are encrypted, so this needs no TLS. A token that was sent over the agent's link
 * authorises the requests. If the pod's address cannot be reached, parts use the link.
 */
export class DirectWay {
  private readonly address: string;
  private readonly network: PodNetwork;
  private token: Promise<string | undefined> | undefined;
  private readonly secret = randomBytes(32).toString("hex");
  private hasAnswered = false;

  constructor(address: string, network: PodNetwork) {
    this.address = address;
    this.network = network;
  }

  /** Returns the result of `move`, or undefined if the parts must use the link. */
  async transfer<Result>(
    link: AgentCaller,
    move: (pod: PodWay) => Promise<Result>,
  ): Promise<{ readonly result: Result } | undefined> {
    for (let tries = 0; tries < TRIES; tries++) {
      const token = await this.opened(link);
      if (token === undefined) break;
      try {
        return { result: await move({ address: this.hostAndPort, token }) };
      } catch (error) {
        if (!isDekuperError(error, "PEER_UNREACHABLE")) throw error;
      }
    }
    this.token = this.hasAnswered ? undefined : this.token; // the next transfer looks again
    return undefined;
  }

  /** Opens a connection that is as good as the link's own. Returns undefined if there can be none. */
  async tunnel(link: AgentCaller, signal: AbortSignal): Promise<Duplex | undefined> {
    if ((await this.opened(link)) === undefined) return undefined;
    const until = AbortSignal.any([signal, AbortSignal.timeout(REACH_MS)]);
    return openTunnel(link, { host: this.address, port: AGENT_PORT }, until).catch(() => undefined);
  }

  /** Makes the agent expect one ssh connection. Returns undefined if there can be none, as with an agent up to 0.2.0. */
  async admitSsh(link: AgentCaller, signal: AbortSignal): Promise<SshWay | undefined> {
    if ((await this.opened(link)) === undefined) return undefined;
    const answer = await link.ask({ method: "POST", path: "/ssh" }, signal).catch(() => undefined);
    const keys = keysSchema.safeParse(answer).data;
    return keys && { ...keys, address: this.hostAndPort };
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

  private get hostAndPort(): string {
    return `${isIPv6(this.address) ? `[${this.address}]` : this.address}:${AGENT_PORT}`;
  }

  private opened(link: AgentCaller): Promise<string | undefined> {
    this.token ??= this.open(link).catch(() => undefined);
    return this.token;
  }

  private async open(link: AgentCaller): Promise<string | undefined> {
    if (isSilent(this.network)) return undefined;
    try {
      // The kernel accepts at once, but the agent on a busy machine may answer much later.
      const socket = connect({ host: this.address, port: AGENT_PORT });
      await once(socket, "connect", { signal: AbortSignal.timeout(REACH_MS) }).finally(() =>
        socket.destroy(),
      );
      const signal = AbortSignal.timeout(ANSWER_MS);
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
    await link.ask({ method: "PUT", path: "/direct", body: { token } }, AbortSignal.timeout(ANSWER_MS));
    return token;
  }
}
