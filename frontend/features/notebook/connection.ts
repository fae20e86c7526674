import { DekuperError, type WorkerSession } from "@dekuper/protocol";
import { concatBytes } from "viem";

/** A TCP connection to a worker's port, as returned by `links.dial`. */
export type PortStream = Pick<WorkerSession, "write" | "pieces" | "close">;

/** Maximum size of one HTTP response or WebSocket message that the page buffers. */
export const MAX_MESSAGE_BYTES = 256 * 2 ** 20;
const MAX_LINE_BYTES = 64 * 1024;
const NEWLINE = 10;

export const malformedResponseError = (what: string): DekuperError =>
  new DekuperError("MESSAGE_INVALID", `The worker's port has sent ${what}.`);

/** A buffered connection that reads lines or fixed lengths. Such reads throw `PEER_UNREACHABLE` if it closes early. */
export class Connection {
  readonly #session: PortStream;
  readonly #pieces: ReturnType<PortStream["pieces"]>;
  #unread: Uint8Array = new Uint8Array();
  /** The number of bytes received so far. */
  received = 0;

  constructor(session: PortStream) {
    this.#session = session;
    this.#pieces = session.pieces();
  }

  write(...parts: readonly Uint8Array[]): Promise<void> {
    return this.#session.write(concatBytes(parts));
  }

  close(): void {
    this.#session.close();
  }

  /** Returns the next line, without its line ending. */
  async line(): Promise<string> {
    const parts: Uint8Array[] = [];
    for (let size = 0; size <= MAX_LINE_BYTES;) {
      await this.#need();
      const end = this.#unread.indexOf(NEWLINE);
      parts.push(this.#take(end < 0 ? this.#unread.length : end + 1));
      if (end >= 0) return new TextDecoder("latin1").decode(concatBytes(parts)).trimEnd();
      size += parts.at(-1)?.length ?? 0;
    }
    throw malformedResponseError("too long a line");
  }

  async bytes(length: number): Promise<Uint8Array<ArrayBuffer>> {
    if (!Number.isInteger(length) || length < 0 || length > MAX_MESSAGE_BYTES)
      throw malformedResponseError("too large a message");
    const whole = new Uint8Array(length);
    for (let at = 0; at < length;) {
      await this.#need();
      const part = this.#take(length - at);
      whole.set(part, at);
      at += part.length;
    }
    return whole;
  }

  /** Returns the next available bytes, or an empty array at the end of the stream. */
  async some(): Promise<Uint8Array> {
    await this.#fill();
    return this.#take(this.#unread.length);
  }

  #take(most: number): Uint8Array {
    const taken = this.#unread.subarray(0, most);
    this.#unread = this.#unread.subarray(taken.length);
    return taken;
  }

  async #fill(): Promise<void> {
    if (this.#unread.length > 0) return;
    const { value } = await this.#pieces.next();
    if (value !== undefined && "bytes" in value) this.#unread = value.bytes;
    this.received += this.#unread.length;
  }

  async #need(): Promise<void> {
    await this.#fill();
    if (this.#unread.length === 0)
      throw new DekuperError("PEER_UNREACHABLE", "The worker's port has closed the connection.");
  }
}
