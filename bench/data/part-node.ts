/** A node's part server and part store for the data bench: `part-node.ts FOLDER CONSUMER`. Sends the way to the server to its parent. */
import type { Address } from "viem";
import { startPartServer } from "../../oracle/src/part-server/server.ts";
import { createBlobStore } from "../../oracle/src/store/blob-store.ts";

const [dir = "", consumer] = process.argv.slice(2);
const silent = () => undefined;
const store = await createBlobStore({ dir });
const server = await startPartServer({
  host: "127.0.0.1",
  port: 0,
  store,
  policy: {
    consumerOf: silent,
    readerOf: () => consumer as Address,
    isOutput: () => false,
    isCustomer: async () => true,
    onPart: silent,
  },
  count: silent,
  log: { debug: silent, info: silent, warn: silent },
});
process.send?.(await server.access(consumer as Address));
// A question is answered with the most memory that this process ever had, KiB.
process.on("message", () => process.send?.(process.resourceUsage().maxRSS));
process.on("disconnect", () => process.exit());
