import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from "node:http2";
import { type Duplex, duplexPair } from "node:stream";
import { buffer } from "node:stream/consumers";
import { PROTOCOL } from "@dekuper/protocol";
import type { AgentState } from "../../src/cluster/agents/agent-state.ts";
import { atWait } from "./builders.ts";

/** A request as the agent got it. */
export interface SeenRequest {
  readonly path: string;
  readonly query: URLSearchParams;
  readonly body: Buffer;
}

/** What the agent answers: a status with a body, or whatever the function does with the stream. */
export type Answer =
  { readonly status?: number; readonly json?: unknown } | ((stream: ServerHttp2Stream) => void);

/** The daemon's side of the pod agent: HTTP/2 over any stream, without a pod. */
export class FakeAgent {
  readonly seen: SeenRequest[] = [];
  answer: (request: SeenRequest) => Answer = () => ({ status: 204 });
  state = atWait;
  /** What it does with the stream of a session, whose path `joined` then holds. */
  join: ((stream: ServerHttp2Stream) => void) | undefined;
  readonly joined: string[] = [];
  /** How often a connection was made. */
  connections = 0;
  /** Refuses connections while it is set. */
  refusal: Error | undefined;
  private readonly server = createServer();
  private readonly sessions = new Set<ServerHttp2Session>();
  private readonly followers = new Set<ServerHttp2Stream>();

  constructor() {
    this.server.on("session", (session) => {
      this.sessions.add(session);
      session.on("error", () => undefined).once("close", () => this.sessions.delete(session));
    });
    this.server.on("stream", (stream, headers) => void this.serve(stream as ServerHttp2Stream, headers));
  }

  readonly open = async (): Promise<Duplex> => {
    this.connections += 1;
    if (this.refusal !== undefined) throw this.refusal;
    const [ours, theirs] = duplexPair();
    ours.on("error", () => undefined);
    this.server.emit("connection", ours);
    return theirs;
  };

  /** True once a connection has asked the agent to outlive SIGTERM. */
  isHeld = false;

  /** Tells a new state to everyone who follows the events. */
  say(change: Partial<AgentState>): void {
    this.state = { ...this.state, ...change };
    for (const stream of this.followers)
      stream.write(`${JSON.stringify({ ...this.state, protocol: PROTOCOL })}\n`);
  }

  /** Breaks all connections. */
  cut(): void {
    for (const session of this.sessions) session.destroy();
  }

  private async serve(stream: ServerHttp2Stream, headers: Record<string, unknown>): Promise<void> {
    stream.on("error", () => undefined);
    const url = new URL(String(headers[":path"]), "http://agent");
    if (url.pathname === "/events") {
      this.isHeld ||= url.searchParams.get("hold") === "true";
      stream.respond();
      this.followers.add(stream);
      stream.once("close", () => this.followers.delete(stream));
      stream.write(`${JSON.stringify({ ...this.state, protocol: PROTOCOL })}\n`);
      return;
    }
    if (this.join !== undefined) {
      this.joined.push(`${url.pathname}${url.search}`);
      return this.join(stream);
    }
    const seen = { path: url.pathname, query: url.searchParams, body: await buffer(stream) };
    this.seen.push(seen);
    const answer = this.answer(seen);
    if (typeof answer === "function") return answer(stream);
    stream.respond({ ":status": answer.status ?? 200 });
    stream.end(answer.json === undefined ? undefined : JSON.stringify(answer.json));
  }
}
