import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { DekuperError, isDekuperError, jobRefOf, type LeaseRef, type WorkerSession } from "@dekuper/protocol";
import type { Address } from "viem";
import { pause } from "../base/clock.ts";
import type { PeerConnections } from "../transport/connections.ts";

/** Maximum number of open connections, about as many streams as a node allows one consumer. Others wait. */
const MAX_OPEN_CONNECTIONS = 48;
/** Maximum number of waiting connections. Others are refused. */
const MAX_WAITING_CONNECTIONS = 1_000;
const RETRY_DELAY_MS = 500;

/**
 * The state of a forwarded port.
 * - `open`: the worker's port answers
 * - `closed`: nothing listens there yet
 * - `unreachable`: the provider cannot be reached
 * Connections wait until the port is open.
 */
export type ForwardState = "open" | "closed" | "unreachable";

export interface ForwardOptions {
  readonly links: Pick<PeerConnections, "dial">;
  readonly node: Address;
  readonly lease: LeaseRef;
  readonly rank: number;
  /** The worker's TCP port. */
  readonly port: number;
  /** The port on 127.0.0.1 of this machine. 0: any free port. */
  readonly localPort: number;
  /** Stops forwarding and closes all connections. */
  readonly signal: AbortSignal;
  /** Called when the state changes. */
  readonly onState: (state: ForwardState) => void;
}

export interface PortForward {
  readonly localPort: number;
  /**
   * Resolves after the signal, when everything is closed. Rejects if new connections have become impossible,
   * for example with `WRONG_STATE`.
   */
  readonly ended: Promise<void>;
}

/** Forwards a port of this machine to a worker's port. Throws `PORT_TAKEN`. */
export async function forwardPort(options: ForwardOptions): Promise<PortForward> {
  const { localPort, signal } = options;
  const forward = new PortForwarder(options);
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true }, (socket) =>
    forward.take(socket),
  );
  server.maxConnections = MAX_WAITING_CONNECTIONS;
  server.listen(localPort, "127.0.0.1");
  try {
    await once(server, "listening", { signal });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "EADDRINUSE") throw cause;
    throw new DekuperError("PORT_TAKEN", `Port ${localPort} of this machine is in use.`, { cause });
  }
  const close = () => once(server.close(), "close");
  return { localPort: (server.address() as AddressInfo).port, ended: forward.over.finally(close) };
}

class PortForwarder {
  /** Settles when new connections have become impossible. */
  readonly over: Promise<void>;
  private readonly options: ForwardOptions;
  private readonly ended = new AbortController();
  private readonly sockets = new Set<Socket>();
  private readonly waiting: (() => void)[] = [];
  private open = 0;
  private state: ForwardState | undefined;

  constructor(options: ForwardOptions) {
    this.options = options;
    const { signal } = this.ended;
    this.over = new Promise((resolve, reject) => {
      const end = () => {
        for (const socket of this.sockets) socket.destroy();
        if (options.signal.aborted) resolve();
        else reject(signal.reason);
      };
      signal.addEventListener("abort", end, { once: true });
      options.signal.addEventListener("abort", () => this.ended.abort(), { once: true });
      if (options.signal.aborted) this.ended.abort();
    });
  }

  take(socket: Socket): void {
    const gone = new AbortController();
    this.sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("close", () => {
      this.sockets.delete(socket);
      gone.abort();
    });
    void this.serve(socket, AbortSignal.any([gone.signal, this.ended.signal])).catch(() => {
      socket.resetAndDestroy(); // so that a truncated response does not look complete
    });
  }

  private async serve(socket: Socket, signal: AbortSignal): Promise<void> {
    if (this.open >= MAX_OPEN_CONNECTIONS) await new Promise<void>((resolve) => this.waiting.push(resolve));
    this.open++;
    try {
      const session = await this.join(signal);
      const close = () => session.close();
      signal.addEventListener("abort", close, { once: true });
      try {
        await Promise.all([send(socket, session), receive(session, socket)]);
      } finally {
        signal.removeEventListener("abort", close);
        session.close();
      }
    } finally {
      this.open--;
      this.waiting.shift()?.();
    }
  }

  /** Connects to the worker's port. Waits until that is possible. */
  private async join(signal: AbortSignal): Promise<WorkerSession> {
    const { links, node, lease, rank, port } = this.options;
    for (;;) {
      try {
        const session = await links.dial(node, { ...jobRefOf(lease), rank, port }, signal);
        this.tell("open");
        return session;
      } catch (error) {
        signal.throwIfAborted();
        if (!isDekuperError(error) || !error.retryable) {
          this.ended.abort(error);
          throw error;
        }
        this.tell(error.code === "PORT_CLOSED" ? "closed" : "unreachable");
        await pause(RETRY_DELAY_MS, signal);
      }
    }
  }

  private tell(state: ForwardState): void {
    if (this.state === state) return;
    this.state = state;
    this.options.onState(state);
  }
}

async function send(socket: Socket, session: WorkerSession): Promise<void> {
  for await (const bytes of socket.iterator({ destroyOnReturn: false }))
    await session.write(bytes as Uint8Array);
  await session.end();
}

async function receive(session: WorkerSession, socket: Socket): Promise<void> {
  for await (const piece of session.pieces()) {
    if ("exitCode" in piece) return;
    if (piece.bytes.length === 0) socket.end();
    else if (!socket.write(piece.bytes)) await Promise.race([once(socket, "drain"), once(socket, "close")]);
  }
}
