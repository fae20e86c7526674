import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";

const HEADER_BYTES = 12;
const TYPE_A = 1;

/** Answers questions for IPv4 addresses. Names that `addresses` lacks do not exist. */
export async function serveNames(host: string, addresses: Readonly<Record<string, string>>): Promise<Socket> {
  const socket = createSocket("udp4");
  socket.on("message", (question, { address, port }) => {
    socket.send(answerTo(question, addresses), port, address);
  });
  socket.bind(53, host);
  await once(socket, "listening");
  return socket;
}

function answerTo(question: Buffer, addresses: Readonly<Record<string, string>>): Buffer {
  const labels: string[] = [];
  let at = HEADER_BYTES;
  for (let length = question[at] ?? 0; length > 0; length = question[at] ?? 0) {
    labels.push(question.toString("latin1", at + 1, at + 1 + length));
    at += 1 + length;
  }
  const end = at + 5; // the name's end, type and class
  const found = addresses[labels.join(".").toLowerCase()];
  const isAnswered = found !== undefined && question.readUInt16BE(at + 1) === TYPE_A;
  const header = Buffer.alloc(HEADER_BYTES);
  question.copy(header, 0, 0, 2);
  header.writeUInt16BE(found === undefined ? 0x8583 : 0x8580, 2); // an answer with authority; 3: no such name
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(isAnswered ? 1 : 0, 6);
  const parts = [header, question.subarray(HEADER_BYTES, end)];
  // The name is that of the question; type A, class IN, 1 s to live, 4 bytes.
  const record = [
    0xc0,
    HEADER_BYTES,
    0,
    TYPE_A,
    0,
    1,
    0,
    0,
    0,
    1,
    0,
    4,
    ...(found ?? "").split(".").map(Number),
  ];
  return Buffer.concat(isAnswered ? [...parts, Buffer.from(record)] : parts);
}
