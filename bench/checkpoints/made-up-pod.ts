/** A thread that answers `POST /snapshot` as an agent does, with tiny chunks. Each answer has new ones, until `same` is posted to it. */
import { createHash } from "node:crypto";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { parentPort, workerData } from "node:worker_threads";

let [save, isSame] = [0, false];
parentPort?.on("message", () => {
  isSame = true;
});

const server = createServer(async (request, answer) => {
  const have = new Set(((await json(request)) as { have: string[] | null }).have);
  save += Number(!isSame);
  const frames: Buffer[] = [];
  let name = Buffer.alloc(32);
  for (let number = 0; number < workerData; number++) {
    const chunk = Buffer.from(`${save} ${number}`);
    name = createHash("sha256").update(chunk).digest();
    frames.push(name, Buffer.from([0, 0, 0, chunk.length]));
    if (!have.has(`0x${name.toString("hex")}`)) frames.push(chunk);
  }
  answer.end(Buffer.concat([...frames, name, Buffer.alloc(4)]));
}).listen(0, "127.0.0.1", () => parentPort?.postMessage((server.address() as AddressInfo).port));
