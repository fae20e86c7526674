import { z } from "zod";
import { parseJson } from "../base/canonical-json.ts";
import { DekuperError } from "../base/errors.ts";
import type { FramedStream } from "./framed-stream.ts";

/**
 * The stream ids that start each frame of a session. `stdin` and `size` (the terminal size) go to the worker. `got`
 * acknowledges how many bytes of the other side's frames have arrived, not counting `got` frames. An `end` from the client
 * terminates the command. `scrollback` is the earlier output of a persistent terminal.
 */
export const sessionStreams = {
  stdin: 0,
  stdout: 1,
  stderr: 2,
  end: 3,
  size: 4,
  got: 5,
  scrollback: 6,
} as const;

/** A frame header is the stream id (1 byte) and the payload length (4 bytes, big endian). */
const FRAME_HEADER_BYTES = 5;
/**
 * Maximum payload of a frame to a worker. A whole frame then fits in one write, so frames from concurrent writers do not
 * interleave.
 */
const MAX_PAYLOAD_BYTES = 64 * 1024 - FRAME_HEADER_BYTES;
const MAX_END_FRAME_BYTES = 1024;
const MAX_SCROLLBACK_BYTES = 2 ** 20;

const endSchema = z.object({ exitCode: z.int() });

/** The stream that carries a session's frames. */
export type SessionStream = Pick<FramedStream, "write" | "bytes" | "abort">;

/** Encodes a session frame: the stream id, the length and the payload. */
export function sessionFrame(stream: number, bytes: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + bytes.length);
  frame[0] = stream;
  new DataView(frame.buffer).setUint32(1, bytes.length);
  frame.set(bytes, FRAME_HEADER_BYTES);
  return frame;
}

/** Size of a terminal, in characters. */
export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** One output event from a worker. Empty `bytes` signal the end of that stream, and `exitCode` is the last event. */
export type SessionPiece =
  { readonly stream: "stdout" | "stderr"; readonly bytes: Uint8Array } | { readonly exitCode: number };

/**
 * An exec session in a worker, or a forwarded connection to one of its TCP ports, whose data is carried as `stdin` and
 * `stdout`. The node forwards the frames unchanged to the agent in the pod. A slow reader slows down the sender.
 */
export class WorkerSession {
  /** @internal Receives a persistent terminal's earlier output, before `pieces` yields anything. Other sessions never call it. */
  onScrollback?: (bytes: Uint8Array) => Promise<void>;
  readonly #stream: SessionStream;
  #written: Promise<void> = Promise.resolve();

  /** `stream` is a `shell` or `dial` stream whose response header has already been read. */
  constructor(stream: SessionStream) {
    this.#stream = stream;
  }

  /** Sends bytes to the worker, and returns when there is room for more. Throws `PEER_UNREACHABLE` if the connection broke. */
  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += MAX_PAYLOAD_BYTES)
      await this.#send(sessionStreams.stdin, bytes.subarray(at, at + MAX_PAYLOAD_BYTES));
  }

  /** Closes stdin. The worker may still send output. */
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
        const { data } = endSchema.safeParse(parseJson(await this.#whole(length), "session's last frame"));
        if (data === undefined)
          throw new DekuperError("MESSAGE_INVALID", "The session ended without an exit code.");
        return yield data;
      }
      if (number === sessionStreams.scrollback && this.onScrollback !== undefined) {
        await this.onScrollback(await this.#whole(length, MAX_SCROLLBACK_BYTES));
        continue;
      }
      if (number !== sessionStreams.stdout && number !== sessionStreams.stderr) {
        for await (const _ of this.#stream.bytes(length)); // skip streams that newer versions have added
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
    const head = await this.#whole(FRAME_HEADER_BYTES);
    return { number: head[0] ?? 0, length: new DataView(head.buffer).getUint32(1) };
  }

  async #whole(length: number, max = MAX_END_FRAME_BYTES): Promise<Uint8Array<ArrayBuffer>> {
    if (length > max) throw new DekuperError("MESSAGE_INVALID", "A session's frame is too long.");
    const whole = new Uint8Array(length);
    let at = 0;
    for await (const bytes of this.#stream.bytes(length)) {
      whole.set(bytes, at);
      at += bytes.length;
    }
    return whole;
  }
}
