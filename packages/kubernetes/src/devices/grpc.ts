/** As much of gRPC and protocol buffers as the kubelet's API for device plugins needs: every field is a text or a message. */
import { connect, type ServerHttp2Stream } from "node:http2";
import { connect as connectSocket } from "node:net";

const LENGTH_DELIMITED = 2;
/** Before each message: a flag for compression, and the length. */
const PREFIX_BYTES = 5;

/** Encodes one field. Several parts form a message. */
export function field(number: number, ...parts: readonly (string | Buffer)[]): Buffer {
  const value = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const head = [(number << 3) | LENGTH_DELIMITED];
  let { length } = value;
  for (; length > 0x7f; length >>>= 7) head.push((length & 0x7f) | 0x80);
  return Buffer.concat([Buffer.from([...head, length]), value]);
}

/** Returns the values of a message's field. */
export function valuesOf(message: Buffer, number: number): Buffer[] {
  const values: Buffer[] = [];
  for (let at = 0; at < message.length;) {
    const isWanted = message.readUint8(at++) >> 3 === number;
    let length = 0;
    for (let shift = 0, byte = 0x80; byte > 0x7f; shift += 7) {
      byte = message.readUint8(at++);
      length |= (byte & 0x7f) << shift;
    }
    if (isWanted) values.push(message.subarray(at, at + length));
    at += length;
  }
  return values;
}

function framed(fields: readonly Buffer[]): Buffer {
  const frame = Buffer.concat([Buffer.alloc(PREFIX_BYTES), ...fields]);
  frame.writeUint32BE(frame.length - PREFIX_BYTES, 1);
  return frame;
}

/** Answers a call with one message, once its request has arrived. With `staysOpen`, the answer is a stream that never ends. */
export function answer(
  stream: ServerHttp2Stream,
  reply: (request: Buffer) => readonly Buffer[],
  staysOpen = false,
): void {
  const pieces: Buffer[] = [];
  stream.on("error", () => undefined); // the kubelet has ended
  stream.on("data", (piece: Buffer) => pieces.push(piece));
  stream.on("end", () => {
    if (stream.closed) return;
    stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.write(framed(reply(Buffer.concat(pieces).subarray(PREFIX_BYTES))));
    if (!staysOpen) stream.end();
  });
}

/** Calls a method at a unix socket, and ignores its answer. */
export function call(
  socket: string,
  method: string,
  fields: readonly Buffer[],
  timeoutMs: number,
): Promise<void> {
  const session = connect("http://localhost", { createConnection: () => connectSocket(socket) });
  return new Promise<void>((resolve, reject) => {
    session.on("error", reject);
    const headers = {
      ":method": "POST",
      ":path": method,
      "content-type": "application/grpc",
      te: "trailers",
    };
    const stream = session.request(headers, { signal: AbortSignal.timeout(timeoutMs) });
    stream.on("error", reject).on("close", resolve).resume().end(framed(fields));
  }).finally(() => session.destroy());
}
