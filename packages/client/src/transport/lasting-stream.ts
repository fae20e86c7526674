import {
  DekuperError,
  type FramedStream,
  isDekuperError,
  type SessionStream,
  sessionFrame,
  sessionStreams,
} from "@dekuper/protocol";
import { pause } from "../base/clock.ts";

/** Send an acknowledgement after receiving this many bytes. The worker buffers up to 1 MiB of unacknowledged data. */
const ACK_INTERVAL_BYTES = 256 * 1024;
/** Maximum number of sent bytes to keep for retransmission. */
const RESEND_BUFFER_BYTES = 8 * 2 ** 20;
/** Number of unsent bytes above which writers have to wait. */
const MAX_UNSENT_BYTES = 256 * 1024;
/** Time after which the worker ends the command if its client does not reconnect. */
const RECONNECT_TIMEOUT_MS = 115_000;
const RETRY_DELAY_MS = 500;

/** One connection to the session. */
type Connection = Pick<FramedStream, "read" | "write" | "abort">;

/**
 * A session stream that survives broken connections and restarts of the node's daemon. After reconnecting, each side
 * reports how many bytes it has received, and the other resends from that offset.
 */
export class ResumableStream implements SessionStream {
  readonly #open: (isAgain: boolean, signal: AbortSignal) => Promise<Connection>;
  readonly #onCut: (isCut: boolean) => void;
  readonly #closed = new AbortController();
  #connecting: Promise<Connection> | undefined;
  #connection: Connection | undefined;
  #hasBegun = false;
  /** Number of bytes received. `#confirmed` counts those that have been acknowledged. */
  #received = 0;
  #confirmed = 0;
  /** Frames kept for sending and resending, each with the stream offset of its first byte. */
  #kept: { readonly at: number; readonly frame: Uint8Array }[] = [];
  #written = 0;
  /** Offset of the next frame to send. */
  #next = 0;
  #wakeSender: () => void = () => undefined;
  #wakeWriter: () => void = () => undefined;

  /**
   * `open` opens a connection, and rejoins the existing session if `isAgain` is true. `onCut` is called on each disconnect
   * and reconnect.
   */
  constructor(
    open: (isAgain: boolean, signal: AbortSignal) => Promise<Connection>,
    onCut: (isCut: boolean) => void,
  ) {
    this.#open = open;
    this.#onCut = onCut;
  }

  /** Connects for the first time. Throws if that is not possible. */
  async begin(): Promise<void> {
    await this.#connected();
    void this.#send().catch(() => this.#wakeWriter()); // the reader gets the same error from `bytes`
  }

  async write(frame: Uint8Array): Promise<void> {
    this.#kept.push({ at: this.#written, frame });
    this.#written += frame.length;
    this.#wakeSender();
    while (this.#written - this.#next > MAX_UNSENT_BYTES) {
      await new Promise<void>((resolve) => {
        this.#wakeWriter = resolve;
      });
      this.#closed.signal.throwIfAborted();
    }
  }

  async *bytes(count: number): AsyncGenerator<Uint8Array, void, undefined> {
    for (let left = count; left > 0;) {
      const connection = await this.#connected();
      const part = await connection.read(left).catch(() => undefined);
      if (part === undefined) {
        this.#drop(connection);
        continue;
      }
      left -= part.length;
      this.#received += part.length;
      if (this.#received - this.#confirmed >= ACK_INTERVAL_BYTES) this.#wakeSender();
      yield part;
    }
  }

  /** Ends the session. The worker terminates the command if it is still running. */
  abort(error: Error): void {
    this.#closed.abort(error);
    this.#wakeSender();
    this.#wakeWriter();
    const connection = this.#connection;
    connection
      ?.write(sessionFrame(sessionStreams.end, new Uint8Array()))
      .catch(() => undefined)
      .finally(() => connection.abort(error));
  }

  async #send(): Promise<void> {
    const { signal } = this.#closed;
    while (!signal.aborted) {
      const connection = await this.#connected();
      const isConfirmed = this.#received - this.#confirmed < ACK_INTERVAL_BYTES;
      const next = this.#kept.find(({ at }) => at >= this.#next);
      if (isConfirmed && next === undefined) {
        await new Promise<void>((resolve) => {
          this.#wakeSender = resolve;
        });
        continue;
      }
      try {
        if (!isConfirmed) await this.#confirm(connection);
        else if (next !== undefined) {
          await connection.write(next.frame);
          if (this.#connection === connection) this.#next = next.at + next.frame.length;
          this.#forget();
        }
      } catch {
        this.#drop(connection);
      }
    }
  }

  /** Drops the oldest sent frames once they exceed the retransmission buffer. */
  #forget(): void {
    while ((this.#kept[0]?.at ?? this.#next) < this.#next - RESEND_BUFFER_BYTES) this.#kept.shift();
    this.#wakeWriter();
  }

  async #confirm(connection: Connection): Promise<void> {
    this.#confirmed = this.#received;
    await connection.write(sessionFrame(sessionStreams.got, new TextEncoder().encode(`${this.#received}`)));
  }

  #connected(): Promise<Connection> {
    this.#connecting ??= this.#connect();
    return this.#connecting;
  }

  #drop(connection: Connection): void {
    if (this.#connection !== connection) return;
    connection.abort(new Error("the connection broke"));
    this.#connection = undefined;
    this.#connecting = undefined;
    this.#wakeSender();
    if (!this.#closed.signal.aborted) this.#onCut(true);
  }

  async #connect(): Promise<Connection> {
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), RECONNECT_TIMEOUT_MS);
    try {
      return await this.#connectUntil(AbortSignal.any([this.#closed.signal, late.signal]));
    } catch (cause) {
      if (!late.signal.aborted) throw cause;
      throw new DekuperError("PEER_UNREACHABLE", "The worker could not be reached for two minutes.", {
        hint: "`dekuper show` shows the state of the run.",
        cause,
      });
    } finally {
      clearTimeout(timer);
    }
  }

  async #connectUntil(signal: AbortSignal): Promise<Connection> {
    const isAgain = this.#hasBegun;
    for (;;) {
      signal.throwIfAborted();
      try {
        const connection = await this.#open(isAgain, signal);
        await this.#greet(connection).catch((error: unknown) => {
          connection.abort(new Error("the session cannot continue"));
          throw error;
        });
        this.#connection = connection;
        this.#hasBegun = true;
        if (isAgain) this.#onCut(false);
        return connection;
      } catch (error) {
        if (!isAgain || !isDekuperError(error) || !error.retryable) throw error;
        await pause(RETRY_DELAY_MS, signal);
      }
    }
  }

  async #greet(connection: Connection): Promise<void> {
    await this.#confirm(connection);
    const head = await readExactly(connection, 5);
    const heard = Number(new TextDecoder().decode(await readExactly(connection, head[4] ?? 0)));
    if (head[0] !== sessionStreams.got || Number.isNaN(heard))
      throw new DekuperError("MESSAGE_INVALID", "The worker did not confirm what it has received.");
    if (heard < (this.#kept[0]?.at ?? 0))
      throw new DekuperError(
        "WRONG_STATE",
        "The session cannot continue: too much data was lost with the connection.",
      );
    this.#next = heard;
  }
}

async function readExactly(connection: Connection, length: number): Promise<Uint8Array> {
  const whole = new Uint8Array(length);
  for (let at = 0; at < length;) {
    const part = await connection.read(length - at);
    if (part === undefined) throw new DekuperError("PEER_UNREACHABLE", "The session was cut off.");
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}
