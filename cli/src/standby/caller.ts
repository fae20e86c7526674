/**
 * Represents, inside the standby process, the `dekuper` process that handed over its command line. The caller's streams,
 * terminal size and signals are relayed over a socket as lines of JSON, so the command behaves as if it ran in the caller.
 * `bin/launcher/standby.mjs` implements the other end.
 */

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { Readable, Writable } from "node:stream";
import { WriteStream } from "node:tty";

type TtyInfo = Partial<Pick<NodeJS.WriteStream, "isTTY" | "columns" | "rows">>;
type OutputStreamName = "stdout" | "stderr";

/**
 * The command that a caller wants to run. This is its second JSON line: the first carries its `identity`, which the
 * standby acknowledges if it is idle.
 */
export interface CommandRequest extends Readonly<Record<OutputStreamName, TtyInfo>> {
  readonly argv: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly hasKeyboard: boolean;
}

/** What the caller sends while its command runs: a signal, input in base64 (null at the end), a resize or a stream error. */
export type MessageFromCaller =
  | { readonly signal: NodeJS.Signals }
  | { readonly typed: string | null }
  | { readonly stream: OutputStreamName; readonly screen?: TtyInfo; readonly error?: object };

type MessageToCaller =
  | { readonly stream: OutputStreamName; readonly bytes: string }
  | { readonly isRaw: boolean }
  | { readonly isReading: boolean }
  | { readonly raise: NodeJS.Signals }
  | { readonly exitCode: number };

/** A stand-in for `process` that has the calling process's streams and emits its signals. */
export class CallerProcess extends EventEmitter {
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly stdin: NodeJS.ReadStream;
  readonly #socket: Socket;

  constructor(socket: Socket, request: CommandRequest) {
    super();
    this.#socket = socket;
    this.stdout = this.#output("stdout", request.stdout);
    this.stderr = this.#output("stderr", request.stderr);
    this.stdin = this.#input(request.hasKeyboard);
  }

  send(order: MessageToCaller): void {
    if (this.#socket.writable) this.#socket.write(`${JSON.stringify(order)}\n`);
  }

  /** Ends the command immediately. The standby process exits too, which stops all the command's work and frees its locks. */
  exit(exitCode: number): never {
    this.send({ exitCode });
    return process.exit();
  }

  take(news: MessageFromCaller): void {
    if ("typed" in news) this.stdin.push(news.typed === null ? null : Buffer.from(news.typed, "base64"));
    else if ("stream" in news) {
      const stream = Object.assign(this[news.stream], news.screen);
      if (news.error === undefined) stream.emit("resize");
      else stream.emit("error", Object.assign(new Error(), news.error));
    } else if (news.signal === "SIGCONT")
      process.emit("SIGCONT", "SIGCONT"); // readline waits for SIGCONT after Ctrl-Z
    else if (!this.emit(news.signal)) {
      this.send({ raise: news.signal });
      process.exit();
    }
  }

  /** Creates a proxy for the caller's stdout or stderr. Both write to the same socket, which preserves their order. */
  #output(name: OutputStreamName, screen: TtyInfo): NodeJS.WriteStream {
    const socket = this.#socket;
    const stream = new Writable({
      write: (bytes: Buffer, _, done) => {
        this.send({ stream: name, bytes: bytes.toString("base64") });
        done();
      },
    });
    Object.defineProperty(stream, "writableNeedDrain", { get: () => socket.writableNeedDrain });
    socket.on("drain", () => stream.emit("drain"));
    const { getColorDepth, hasColors } = WriteStream.prototype;
    const colours = screen.isTTY && { getColorDepth, hasColors };
    return Object.assign(stream, screen, colours) as NodeJS.WriteStream;
  }

  /** Creates a proxy for the caller's stdin. The caller reads only during prompts, so type-ahead is left for the shell. */
  #input(isTTY: boolean): NodeJS.ReadStream {
    const stream = new Readable({ read: () => undefined });
    if (!isTTY) stream.push(null);
    stream.on("resume", () => this.send({ isReading: !stream.isPaused() }));
    stream.on("pause", () => this.send({ isReading: false }));
    const setRawMode = (isRaw: boolean) => {
      this.send({ isRaw });
      return Object.assign(stream, { isRaw });
    };
    return Object.assign(stream, isTTY && { isTTY, isRaw: false, setRawMode }) as NodeJS.ReadStream;
  }
}
