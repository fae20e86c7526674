import { EventEmitter, once } from "node:events";
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from "node:http2";
import { createInterface } from "node:readline";
import { type Duplex, pipeline, type Readable, Transform } from "node:stream";
import { text } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { tryParseJson } from "@dekuper/protocol";
import { systemClock } from "../../base/clock.ts";
import { AgentRefusal, type AgentRequest } from "./agent-request.ts";
import { type AgentState, parseAgentState } from "./agent-state.ts";
import type { DirectPodRoute } from "./direct-route.ts";

/**
 * How long the agent may stay silent before the daemon reconnects. The agent sends an event every 2 s. Bytes of other
 * responses also reset the timer, because events may be queued behind them.
 */
const SILENCE_TIMEOUT_MS = 15_000;
const RECONNECT_DELAYS_MS = [100, 250, 500, 1_000] as const;
/** How long a request waits for a connection to the agent. */
const CONNECT_TIMEOUT_MS = 10_000;
/** How long a shell or port-forwarding session waits for a connection. Busy machines are slow, and clients wait a minute. */
export const SESSION_CONNECT_TIMEOUT_MS = 50_000;
/** HTTP/2 receive windows per request and per connection. The latter is larger so that unread responses do not block events. */
const STREAM_WINDOW_BYTES = 4 * 2 ** 20;
const CONNECTION_WINDOW_BYTES = 64 * 2 ** 20;
/** Maximum size of a frame from the agent, in bytes. Larger frames cost less processor time per byte. */
const MAX_FRAME_BYTES = 2 ** 20;

/**
 * The connection to the agent in one pod: a single HTTP/2 session that reconnects whenever it breaks. It subscribes to the
 * agent's events, so the latest state is always known.
 */
export class AgentConnection {
  /** The last state that the agent sent. */
  state: AgentState | undefined;
  /** When the agent last sent any bytes, as a `performance.now()` timestamp. */
  heardAt = Number.NEGATIVE_INFINITY;
  /** The error with which the last connection failed. */
  problem: unknown;
  /** A faster route for chunks, straight to the pod's IP address. */
  direct: DirectPodRoute | undefined;
  /** True if the agent is connected but the kubelet has not yet reported the pod and its IP address. */
  isEarly = false;
  private readonly tried = Promise.withResolvers<void>();
  /** Resolves with the first state, or after the first failure to connect. */
  readonly firstTry = this.tried.promise;
  private readonly open: (signal: AbortSignal) => Promise<Duplex>;
  private readonly onState: () => void;
  private readonly streamWindow: number;
  private readonly silenceMs: number;
  private readonly holdsEvicted: boolean;
  private readonly ended = new AbortController();
  private readonly running: Promise<void>;
  private session: ClientHttp2Session | undefined;
  private readonly news = new EventEmitter();

  /**
   * `open` connects to the agent's socket. `onState` is called whenever the state or the connection changes.
   * `streamWindow` limits the bytes in flight per response. After `silenceMs` without data, the connection is reopened.
   * With `holdsEvicted`, the agent keeps running after SIGTERM for as long as this connection is open.
   */
  constructor(
    open: (signal: AbortSignal) => Promise<Duplex>,
    onState: () => void,
    { streamWindow = STREAM_WINDOW_BYTES, silenceMs = SILENCE_TIMEOUT_MS, holdsEvicted = false } = {},
  ) {
    this.open = open;
    this.streamWindow = streamWindow;
    this.silenceMs = silenceMs;
    this.holdsEvicted = holdsEvicted;
    this.onState = onState;
    this.news.setMaxListeners(0);
    this.running = this.run();
  }

  get isConnected(): boolean {
    return this.session !== undefined;
  }

  async stop(): Promise<void> {
    this.ended.abort();
    await this.running;
  }

  /** Waits for a connection, and returns the agent's last state. */
  async heard(signal: AbortSignal): Promise<AgentState> {
    await this.connected(signal);
    return this.state as AgentState;
  }

  /** Sends a request, and returns the response's JSON. Throws `AgentRefusal`, or the error of the connection. */
  async ask(request: AgentRequest, signal: AbortSignal): Promise<unknown> {
    const { bytes } = await this.request(request, signal);
    const body = await text(bytes);
    return body === "" ? undefined : JSON.parse(body);
  }

  /**
   * Sends a request, and returns the response as a stream. A slow reader slows down the agent. The stream
   * fails if the connection breaks before its end.
   */
  async request(
    { method, path, body }: AgentRequest,
    signal: AbortSignal,
  ): Promise<{ readonly headers: IncomingHttpHeaders; readonly bytes: Readable }> {
    const session = await this.connected(signal);
    const stream = session.request({ ":method": method, ":path": path }, { signal, endStream: false });
    const bytes = responseBodyOf(stream);
    const answered = new Promise<IncomingHttpHeaders>((resolve, reject) => {
      stream.once("response", resolve);
      bytes.once("close", () => reject(bytes.errored ?? new Error("the agent gave no answer")));
    });
    if (body === undefined) stream.end();
    else stream.end(body instanceof Uint8Array ? body : JSON.stringify(body));
    const headers = await answered;
    const status = Number(headers[constants.HTTP2_HEADER_STATUS]);
    if (status < 400) return { headers, bytes };
    throw new AgentRefusal(status, parseErrorMessage(await text(bytes)) ?? `the agent answered ${status}`);
  }

  /** Opens a stream in both directions, which ends when the signal fires. A slow reader slows down the sender. */
  async join(path: string, signal: AbortSignal): Promise<Duplex> {
    const session = await this.connected(signal, SESSION_CONNECT_TIMEOUT_MS);
    const stream = session.request({ ":method": "POST", ":path": path }, { signal, endStream: false });
    const [headers] = (await once(stream, "response")) as [IncomingHttpHeaders];
    stream.on("error", () => undefined); // the reader gets this error too
    const status = Number(headers[constants.HTTP2_HEADER_STATUS]);
    if (status < 400) return stream;
    // The agent resets a stream that it refuses, because the request body never ends. Its response is still valid.
    const pieces: Buffer[] = [];
    await finished(
      stream.on("data", (piece: Buffer) => pieces.push(piece)),
      { writable: false },
    ).catch(() => undefined);
    stream.destroy();
    throw new AgentRefusal(
      status,
      parseErrorMessage(`${Buffer.concat(pieces)}`) ?? `the agent answered ${status}`,
    );
  }

  private async connected(
    signal: AbortSignal,
    most: number = CONNECT_TIMEOUT_MS,
  ): Promise<ClientHttp2Session> {
    const until = AbortSignal.any([signal, this.ended.signal, AbortSignal.timeout(most)]);
    while (this.session === undefined) {
      try {
        await once(this.news, "connected", { signal: until });
      } catch {
        signal.throwIfAborted();
        throw this.problem ?? new Error("the agent does not answer");
      }
    }
    return this.session;
  }

  private async run(): Promise<void> {
    const { signal } = this.ended;
    for (let failures = 0; !signal.aborted; failures += 1) {
      try {
        await this.follow(signal, () => {
          failures = 0;
        });
      } catch (error) {
        this.problem = error;
      }
      this.tried.resolve();
      if (signal.aborted) return;
      await systemClock.sleep(RECONNECT_DELAYS_MS[failures] ?? RECONNECT_DELAYS_MS[3], signal);
    }
  }

  /** Connects and follows the events until the connection breaks. */
  private async follow(signal: AbortSignal, onConnect: () => void): Promise<void> {
    const connection = await this.open(signal);
    const session = connect("http://agent", {
      createConnection: () => connection,
      settings: { initialWindowSize: this.streamWindow, maxFrameSize: MAX_FRAME_BYTES, enablePush: false },
    });
    // Destroy the session with an error, or truncated responses would look complete.
    const end = (error = new Error("the agent's connection broke")) => {
      session.destroy(error);
      connection.destroy();
    };
    session.on("error", () => undefined);
    const silence = setTimeout(() => end(new Error("the agent went silent")), this.silenceMs);
    connection.on("data", () => {
      this.heardAt = performance.now();
      silence.refresh();
    });
    const onAbort = () => end();
    signal.addEventListener("abort", onAbort, { once: true });
    const broken = new Promise<never>((_, reject) => {
      session.once("error", reject);
      connection.once("error", reject);
      session.once("close", () => reject(new Error("the agent's connection broke")));
    });
    broken.catch(() => undefined);
    session.once("connect", () => session.setLocalWindowSize(CONNECTION_WINDOW_BYTES));
    try {
      const events = session.request({ ":path": this.holdsEvicted ? "/events?hold=true" : "/events" });
      events.on("error", () => undefined);
      const lines = createInterface({ input: events })[Symbol.asyncIterator]();
      for (;;) {
        const { value, done } = await Promise.race([lines.next(), broken]);
        if (done) throw new Error("the agent ended the connection");
        silence.refresh(); // on a real socket, HTTP/2 reads directly and no `data` events fire
        const state = parseAgentState(value);
        if (this.session === undefined) onConnect();
        this.hear(session, state);
      }
    } finally {
      clearTimeout(silence);
      signal.removeEventListener("abort", onAbort);
      const wasConnected = this.session !== undefined;
      this.session = undefined;
      end();
      if (wasConnected && !signal.aborted) this.onState();
    }
  }

  private hear(session: ClientHttp2Session, state: AgentState): void {
    const isNew = this.session === undefined || hasStateChanged(this.state, state);
    this.state = state;
    this.session = session;
    this.news.emit("connected");
    this.tried.resolve();
    if (isNew) this.onState();
  }
}

/** Returns the response body as a stream that fails if it is truncated. Only the reset code tells a reset from a normal end. */
function responseBodyOf(stream: ClientHttp2Stream): Readable {
  const bytes = new Transform({
    transform: (chunk, _encoding, done) => done(null, chunk),
    flush: (done) =>
      done(stream.rstCode === constants.NGHTTP2_NO_ERROR ? null : new Error("the agent's answer broke off")),
  });
  return pipeline(stream, bytes, () => undefined);
}

/** Tells whether the agent's state has changed, ignoring the log and traffic counters, which change constantly. */
function hasStateChanged(before: AgentState | undefined, now: AgentState): boolean {
  const steady = (state: AgentState | undefined) =>
    JSON.stringify({ ...state, logBytes: 0, sent: 0, received: 0 });
  return steady(before) !== steady(now);
}

const parseErrorMessage = (body: string) => tryParseJson<{ error?: string }>(body)?.error;
