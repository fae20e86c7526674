import { DekuperError } from "../base/errors.ts";
import type { FramedStream } from "./framed-stream.ts";

/**
 * The streams of a session, with the number at the beginning of each frame. `stdin` and `size` go to the
 * worker. `got` confirms how many bytes of the other side's frames have arrived, without those of `got`
 * frames. A client's `end` ends the command.
 */
export const sessionStreams = { stdin: 0, stdout: 1, stderr: 2, end: 3, size: 4, got: 5 } as const;

/** Stream (1 byte) and length (4 bytes, big endian). */
const HEAD_BYTES = 5;
/** Maximum size of a frame to a worker, in bytes. The stream sends this much at once, so frames of several writers do not mix. */
const MOST_BYTES = 64 * 1024 - HEAD_BYTES;
const MOST_END_BYTES = 1024;

/** The stream that carries a session's frames. */
export type SessionStream = Pick<FramedStream, "write" | "bytes" | "abort">;

/** A frame of a session: stream, length and bytes. */
export function sessionFrame(stream: number, bytes: Uint8Array): Uint8Array {
  const frame = new Uint8Array(HEAD_BYTES + bytes.length);
  frame[0] = stream;
  new DataView(frame.buffer).setUint32(1, bytes.length);
  frame.set(bytes, HEAD_BYTES);
  return frame;
}

/** Size of a terminal, in characters. */
export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** Output of a worker. Empty `bytes` end their stream; `exitCode` comes last. */
export type SessionPiece =
  | { readonly stream: "stdout" | "stderr"; readonly bytes: Uint8Array }
  | { readonly exitCode: number };

/**
 * A command in a worker, or a connection to one of its TCP ports, whose bytes are then `stdin` and `stdout`.
 * The node forwards the frames unchanged to the agent in the pod. A slow reader slows down the sender.
 */
export class WorkerSession {
  readonly #stream: SessionStream;
  #written: Promise<void> = Promise.resolve();

  /** `stream`: after the answer to `shell` or `dial`. */
  constructor(stream: SessionStream) {
    this.#stream = stream;
  }

  /** Sends bytes to the worker, and returns when there is room for more. Throws `PEER_UNREACHABLE` if the connection broke. */
  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += MOST_BYTES)
      await this.#send(sessionStreams.stdin, bytes.subarray(at, at + MOST_BYTES));
  }

  /** Ends stdin. The worker may still answer. */
  end(): Promise<void> {
    return this.#send(sessionStreams.stdin, new Uint8Array());
  }

  resize({ columns, rows }: TerminalSize): Promise<void> {
    return this.#send(sessionStreams.size, new TextEncoder().encode(JSON.stringify({ columns, rows })));
  }

  /** Yields the worker's output until the command has ended. Throws `PEER_UNREACHABLE` if the connection breaks before. */
  async *pieces(): AsyncGenerator<SessionPiece, void, undefined> {
    for (;;) {
      const { number, length } = await this.#head();
      if (number === sessionStreams.end) {
        const { exitCode } = JSON.parse(new TextDecoder().decode(await this.#whole(length)));
        return yield { exitCode: Number(exitCode) };
      }
      if (number !== sessionStreams.stdout && number !== sessionStreams.stderr) {
        for await (const _ of this.#stream.bytes(length)); // a stream of a newer release
        continue;
      }
      const stream = number === sessionStreams.stderr ? "stderr" : "stdout";
      if (length === 0) yield { stream, bytes: new Uint8Array() };
      for await (const bytes of this.#stream.bytes(length)) yield { stream, bytes };
    }
  }

  /** Closes both directions at once, and ends the command if it is still running. */
  close(): void {
    this.#stream.abort(new DekuperError("PEER_UNREACHABLE", "The session was closed."));
  }

  #send(number: number, bytes: Uint8Array): Promise<void> {
    this.#written = this.#written.then(() => this.#stream.write(sessionFrame(number, bytes)));
    return this.#written;
  }

  async #head(): Promise<{ readonly number: number; readonly length: number }> {
    const head = await this.#whole(HEAD_BYTES);
    return { number: head[0] ?? 0, length: new DataView(head.buffer).getUint32(1) };
  }

  async #whole(length: number): Promise<Uint8Array<ArrayBuffer>> {
    if (length > MOST_END_BYTES) throw new DekuperError("MESSAGE_INVALID", "A session's end is too long.");
    const whole = new Uint8Array(length);
    let at = 0;
    for await (const bytes of this.#stream.bytes(length)) {
      whole.set(bytes, at);
      at += bytes.length;
    }
    return whole;
  }
}
