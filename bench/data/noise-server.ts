/** `noise-server.ts COUNT MIB` serves random files on loopback, and sends their pinned URLs to its parent process. */
import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

const [count = 0, mib = 0] = process.argv.slice(2).map(Number);
const noise = randomBytes(mib * 2 ** 20 + count);
// Each file starts one byte later, so no two have a chunk in common.
const files = Array.from({ length: count }, (_, at) => noise.subarray(at, at + mib * 2 ** 20));
const server = createServer(({ url = "" }, response) => response.end(files[Number(url.slice(1))]));
await once(server.listen(0, "127.0.0.1"), "listening");
const { port } = server.address() as AddressInfo;
process.once("disconnect", () => process.exit());
process.send?.({
  port,
  urls: files.map((file, at) => `http://127.0.0.1:${port}/${at}#sha256=${hash("sha256", file)}`),
});
