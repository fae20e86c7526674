/** A node's part store for the data bench: `part-node.ts FOLDER CONSUMER`. Sends the way to its server to its parent. */
import { readFileSync } from "node:fs";
import type { Address } from "viem";
import { startChunkServer } from "../../oracle/src/peers/chunk-service.ts";
import { readablePinPrefix } from "../../oracle/src/storage/chunks/pins.ts";
import { openStore } from "../../oracle/test/stores.ts";

const [dir = "", consumer] = process.argv.slice(2) as [string, Address];
const silent = () => undefined;
const store = await openStore(dir);
const chunkServer = await startChunkServer({
  host: "127.0.0.1",
  port: 0,
  store,
  policy: {
    consumerOf: silent,
    isCustomer: async () => true,
    // The bench reads its own uploads back.
    grant: async () => ({ pin: `${readablePinPrefix(consumer)}bench`, bytes: 256 * 2 ** 20 }),
  },
  count: silent,
});
process.send?.(await chunkServer.access(consumer));
// A question is answered with the most memory that the store's process ever had, KiB.
process.on("message", () =>
  process.send?.(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${store.pid}/status`, "utf8"))?.[1])),
);
process.on("disconnect", () => process.exit());
