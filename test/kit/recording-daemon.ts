/**
 * Runs `dekuper node start` as the daemon of a `Stranger`. It undercuts the other local providers, and appends everything that
 * arrives to a file beside its settings.
 */

import { appendFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream";
import { main } from "../../cli/src/main.ts";
import { ChannelServer } from "../../oracle/src/peers/channel-server.ts";
import { addressOfPeer } from "../../oracle/src/peers/remote.ts";
import { BlobStore } from "../../oracle/src/storage/chunks/blob-store.ts";
import type { RecordedRequest } from "./stranger.ts";

const file = join(dirname(process.argv[process.argv.indexOf("--config") + 1] ?? ""), "requests.jsonl");
const record = (request: RecordedRequest): void => appendFileSync(file, `${JSON.stringify(request)}\n`);

/** Every stream passes `take`. It is recorded when it opens, because the daemon may refuse it unread. */
function recordChannels(): void {
  const { take } = ChannelServer.prototype;
  ChannelServer.prototype.take = function (stream, connection, limits, serve) {
    const request = {
      id: crypto.randomUUID(),
      channel: stream.protocol.split("/").at(-2) ?? stream.protocol,
      node: addressOfPeer(connection.remotePeer),
    };
    record(request);
    take.call(this, stream, connection, limits, (frame, call) => {
      record({ ...request, body: Buffer.from(frame).toString() });
      return serve(frame, call);
    });
  };
}

/** The chunk store is a process of its own, so a TCP proxy takes its port and records each connection. */
function recordChunkStore(): void {
  const { listen } = BlobStore.prototype;
  BlobStore.prototype.listen = async function (served) {
    const { host, port } = served;
    const store = await listen.call(this, { ...served, port: 0 });
    const proxy = createServer((client) => {
      record({ id: crypto.randomUUID(), channel: "chunk store" });
      pipeline(client, connect(store.port, host), client, () => undefined);
    });
    proxy.listen(port, host).unref();
    return { ...store, port };
  };
}

appendFileSync(file, "");
recordChannels();
recordChunkStore();
process.env.DEKUPER_ORACLE_RATES = JSON.stringify({ gpuHour: "0.50", vCpuHour: "0.01" });
process.exitCode = await main(process.argv);
