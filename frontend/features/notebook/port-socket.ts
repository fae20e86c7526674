/** A minimal WebSocket client (RFC 6455) for a worker's port. */
import { bytesToString, concatBytes, stringToBytes } from "viem";
import { type Connection, MAX_MESSAGE_BYTES, malformedResponseError } from "./connection.ts";
import { headerOf, type PortHttpClient } from "./port-http.ts";

export type SocketMessage = string | Uint8Array;

export interface PortSocket {
  /** The subprotocol that the server chose, or an empty string. */
  readonly protocol: string;
  send(message: SocketMessage): Promise<void>;
  /** Yields incoming messages until the server closes the socket. */
  messages(): AsyncGenerator<SocketMessage, void>;
  close(): void;
}

const [TEXT, BINARY, CLOSE, PING, PONG] = [1, 2, 8, 9, 10];
const [FINAL, MASKED] = [0x80, 0x80];
/** Special values of a frame's length field, which mean that a 2-byte or 8-byte length follows. */
const [SHORT, LONG] = [126, 127];

export async function openSocket(
  http: PortHttpClient,
  path: string,
  protocols: readonly string[],
): Promise<PortSocket> {
  const { connection, headers } = await http.upgrade(path, [
    ["connection", "Upgrade"],
    ["upgrade", "websocket"],
    ["sec-websocket-version", "13"],
    ["sec-websocket-key", btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(16))))],
    ...(protocols.length > 0 ? [["sec-websocket-protocol", protocols.join(", ")] as const] : []),
  ]);
  return {
    protocol: headerOf(headers, "sec-websocket-protocol") ?? "",
    send: (message) =>
      connection.write(
        typeof message === "string"
          ? encodeFrame(TEXT, stringToBytes(message))
          : encodeFrame(BINARY, message),
      ),
    messages: () => readMessages(connection),
    close: () => http.drop(connection),
  };
}

/** Encodes a WebSocket frame with an all-zero mask. Masking exists to protect proxies, and this route has none. */
function encodeFrame(kind: number, payload: Uint8Array): Uint8Array {
  const { length } = payload;
  const [mark, lengthBytes] = length < SHORT ? [length, 0] : length < 2 ** 16 ? [SHORT, 2] : [LONG, 8];
  const head = new Uint8Array(2 + lengthBytes + 4);
  head.set([FINAL | kind, MASKED | mark]);
  if (mark === SHORT) new DataView(head.buffer).setUint16(2, length);
  if (mark === LONG) new DataView(head.buffer).setBigUint64(2, BigInt(length));
  return concatBytes([head, payload]);
}

async function* readMessages(connection: Connection): AsyncGenerator<SocketMessage, void> {
  let [parts, size, isText] = [[] as Uint8Array[], 0, false];
  for (;;) {
    const [first = 0, mark = 0] = await connection.bytes(2);
    const lengthBytes = await connection.bytes(mark === SHORT ? 2 : mark === LONG ? 8 : 0);
    const payload = await connection.bytes(
      mark < SHORT ? mark : lengthBytes.reduce((sum, byte) => sum * 256 + byte, 0),
    );
    const kind = first & 0x0f;
    if (mark >= MASKED) throw malformedResponseError("a masked frame");
    if (kind === CLOSE) return;
    if (kind === PING) await connection.write(encodeFrame(PONG, payload));
    if (kind > CLOSE) continue;
    if (parts.length === 0) isText = kind === TEXT;
    parts.push(payload);
    size += payload.length;
    if (size > MAX_MESSAGE_BYTES) throw malformedResponseError("too large a message");
    if ((first & FINAL) === 0) continue;
    yield isText ? bytesToString(concatBytes(parts)) : concatBytes(parts);
    [parts, size] = [[], 0];
  }
}
