import type { Duplex } from "node:stream";
import { AgentConnection, SESSION_CONNECT_TIMEOUT_MS } from "./agent-link.ts";

/** Receive window for one client, in bytes, so that all clients together stay below the connection's window. */
const STREAM_WINDOW_BYTES = 512 * 1024;
/** Time after which a connection without sessions is closed, in milliseconds. */
const IDLE_TIMEOUT_MS = 60_000;

/**
 * The connection for shell and port-forwarding sessions with one worker, opened on first use. It is separate from the main
 * connection, so that keystrokes do not queue behind output chunks, and slow clients do not delay the agent's events.
 */
export class SessionConnection {
  private readonly open: (signal: AbortSignal) => Promise<Duplex>;
  private link: AgentConnection | undefined;
  private sessions = 0;
  private idle: NodeJS.Timeout | undefined;

  /** `open` makes a connection to the agent's socket. */
  constructor(open: (signal: AbortSignal) => Promise<Duplex>) {
    this.open = open;
  }

  /** Opens a session. Throws `AgentRefusal`, or the connection's error. */
  async join(path: string, signal: AbortSignal): Promise<Duplex> {
    clearTimeout(this.idle);
    // Tolerate a long silence: a CPU-starved agent answers slowly, and reconnecting would only restart the wait.
    this.link ??= new AgentConnection(this.open, () => undefined, {
      streamWindow: STREAM_WINDOW_BYTES,
      silenceMs: SESSION_CONNECT_TIMEOUT_MS,
    });
    this.sessions += 1;
    try {
      const session = await this.link.join(path, signal);
      session.once("close", () => this.leave());
      return session;
    } catch (error) {
      this.leave();
      throw error;
    }
  }

  async stop(): Promise<void> {
    clearTimeout(this.idle);
    const { link } = this;
    this.link = undefined;
    await link?.stop();
  }

  private leave(): void {
    this.sessions -= 1;
    if (this.sessions === 0) this.idle = setTimeout(() => void this.stop(), IDLE_TIMEOUT_MS).unref();
  }
}
