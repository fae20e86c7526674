import { once } from "node:events";
import { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import WebSocket from "ws";
import { ApiError, type ApiStatus, apiError } from "./api-errors.ts";
import type { KubernetesApi } from "./kubernetes-api.ts";

/** Where a command runs. */
export interface ExecTarget {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
}

/** Channels of `v4.channel.k8s.io` and `v5.channel.k8s.io` (client-go, tools/remotecommand). */
const STDIN = 0;
const STDOUT = 1;
const STATUS_CHANNEL = 3;
const CLOSE_CHANNEL = 255;

const MAX_FRAME_BYTES = 128 * 1024;
/** Number of buffered bytes in each direction above which the sender has to wait. */
const HIGH_WATER_MARK_BYTES = 1024 * 1024;
const CONNECT_TIMEOUT_MS = 15_000;
const PING_INTERVAL_MS = 10_000;

/**
 * Starts a command in a container. Throws `ApiError` if the API server refuses. The stream ends with the
 * command, and fails if the command cannot run.
 */
export async function openExec(
  api: KubernetesApi,
  target: ExecTarget,
  command: readonly string[],
  signal: AbortSignal,
): Promise<ExecStream> {
  signal.throwIfAborted();
  return new ExecStream(await connect(api, target, command, signal), signal);
}

/** Runs a command without stdin and with little output, and returns its stdout. Throws the same errors as `openExec`. */
export async function execText(
  api: KubernetesApi,
  target: ExecTarget,
  command: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  const stream = await openExec(api, target, command, signal);
  return text(stream.end());
}

/** A command's stdin and stdout. A slow reader slows down the sender. */
export class ExecStream extends Duplex {
  private readonly socket: WebSocket;
  private readonly pings: NodeJS.Timeout;
  private status: ApiStatus | undefined;

  constructor(socket: WebSocket, signal: AbortSignal) {
    super({
      readableHighWaterMark: HIGH_WATER_MARK_BYTES,
      writableHighWaterMark: HIGH_WATER_MARK_BYTES,
      signal,
    });
    this.socket = socket;
    this.pings = keepAlive(socket, (error) => this.destroy(error));
    socket.on("message", (data: Buffer) => this.receive(data[0], data.subarray(1)));
    socket.on("error", (error) => this.destroy(error));
    socket.on("close", () => this.ended());
    socket.resume();
  }

  override _read(): void {
    if (this.socket.isPaused) this.socket.resume();
  }

  /** Closes the command's stdin. Only v5 of the protocol supports this. */
  override _final(done: (error?: Error | null) => void): void {
    if (this.socket.protocol.startsWith("v5.") && this.socket.readyState === WebSocket.OPEN)
      this.socket.send(Uint8Array.of(CLOSE_CHANNEL, STDIN));
    done();
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    clearInterval(this.pings);
    this.socket.terminate();
    done(error);
  }

  /** Combines small writes into larger frames. */
  override _writev(chunks: { chunk: Buffer }[], done: (error?: Error | null) => void): void {
    const pieces = chunks.map(({ chunk }) => chunk);
    const bytes = pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces);
    // Drop the write if the command has ended. Its status message will give the reason.
    if (this.socket.readyState !== WebSocket.OPEN || bytes.length === 0) {
      done();
      return;
    }
    for (let offset = 0; offset < bytes.length; offset += MAX_FRAME_BYTES) {
      const frame = Buffer.concat([Uint8Array.of(STDIN), bytes.subarray(offset, offset + MAX_FRAME_BYTES)]);
      const isLast = offset + MAX_FRAME_BYTES >= bytes.length;
      this.socket.send(frame, isLast ? (error) => done(error) : undefined);
    }
  }

  private receive(channel: number | undefined, payload: Buffer): void {
    if (channel === STDOUT && payload.length > 0) {
      if (!this.push(payload)) this.socket.pause();
    } else if (channel === STATUS_CHANNEL) {
      try {
        this.status = JSON.parse(payload.toString("utf8")) as ApiStatus;
        this.socket.close();
      } catch (error) {
        this.destroy(error as Error);
      }
    }
  }

  private ended(): undefined {
    if (this.status === undefined)
      return void this.destroy(new Error("the exec stream ended without a status"));
    const { status, reason = "", code = 500, message = "the command did not run" } = this.status;
    if (status === "Success" || reason === "NonZeroExitCode") this.push(null);
    else this.destroy(new ApiError(code, reason, message));
  }
}

async function connect(
  api: KubernetesApi,
  { namespace, pod, container }: ExecTarget,
  command: readonly string[],
  signal: AbortSignal,
): Promise<WebSocket> {
  const url = new URL(`${api.server.replace(/\/$/, "")}/api/v1/namespaces/${namespace}/pods/${pod}/exec`);
  url.protocol = url.protocol === "http:" ? "ws:" : "wss:";
  const query = { container, stdin: true, stdout: true, stderr: true, tty: false };
  for (const [key, value] of Object.entries(query)) url.searchParams.set(key, String(value));
  for (const part of command) url.searchParams.append("command", part);
  api.onRequest?.("exec");
  const credentials = (await api.credentials()) as WebSocket.ClientOptions;
  const socket = new WebSocket(url, ["v5.channel.k8s.io", "v4.channel.k8s.io"], {
    ...credentials,
    handshakeTimeout: CONNECT_TIMEOUT_MS,
    perMessageDeflate: false,
  });
  const refused = new Promise<never>((_, reject) => {
    socket.once("unexpected-response", (_request, answer) => {
      const parts: Buffer[] = [];
      answer.on("data", (part: Buffer) => parts.push(part));
      answer.once("close", () =>
        reject(apiError(answer.statusCode ?? 0, Buffer.concat(parts).toString("utf8"))),
      );
    });
  });
  refused.catch(() => undefined);
  // Frames may arrive together with the handshake. They are buffered until there is a listener.
  socket.once("open", () => socket.pause());
  try {
    await Promise.race([once(socket, "open", { signal }), refused]);
    return socket;
  } catch (error) {
    socket.on("error", () => undefined); // terminate() before the handshake reports itself as an error
    socket.terminate();
    throw error;
  }
}

/** Ends the stream if pings stay unanswered, because a peer that vanished sends no FIN. */
function keepAlive(socket: WebSocket, fail: (error: Error) => void): NodeJS.Timeout {
  let unanswered = 0;
  const answered = () => {
    unanswered = 0;
  };
  socket.on("pong", answered);
  socket.on("message", answered);
  const timer = setInterval(() => {
    if (socket.isPaused) return; // a paused socket does not read pongs either
    if (unanswered >= 3) fail(new Error("the exec stream went silent"));
    unanswered += 1;
    if (socket.readyState === WebSocket.OPEN) socket.ping();
  }, PING_INTERVAL_MS);
  timer.unref();
  return timer;
}
