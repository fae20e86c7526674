/** Answers STUN binding requests over IPv4 (RFC 8489) on port 3478. */
import { createSocket } from "node:dgram";

const COOKIE = 0x2112a442;
const HEADER_BYTES = 20;

const socket = createSocket("udp4").bind(3478);
socket.on("message", (request, { address, port }) => {
  if (request.length < HEADER_BYTES || request.readUInt16BE(0) !== 0x0001) return;
  const answer = Buffer.concat([request.subarray(0, HEADER_BYTES), Buffer.alloc(12)]);
  answer.writeUInt32BE(0x0101_000c, 0); // success, with 12 bytes
  answer.writeUInt32BE(0x0020_0008, 20); // XOR-MAPPED-ADDRESS
  answer.writeUInt16BE(1, 24);
  answer.writeUInt16BE(port ^ (COOKIE >>> 16), 26);
  answer.writeInt32BE(Buffer.from(address.split(".").map(Number)).readInt32BE() ^ COOKIE, 28);
  socket.send(answer, port, address);
});
