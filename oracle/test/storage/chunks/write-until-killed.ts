/** A process that puts parts and appends to a log, and tells how far it has come, until it is killed. Argument: the folder. */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { createLogStore } from "../../../src/storage/logs/log-store.ts";
import { openStore } from "../../stores.ts";

const [dir = ""] = process.argv.slice(2);
const parts = await openStore(join(dir, "parts"));
const logs = createLogStore({ dir: join(dir, "logs"), secret: Buffer.alloc(32, 1) });
const log = { taskId: `0x${"1".padStart(64, "0")}`, index: 0, rank: 0 } as const;
for (let count = 0; ; count++) {
  const bytes = Buffer.alloc(100_000, `${count}`);
  const name = `0x${createHash("sha256").update(bytes).digest("hex")}` as const;
  await Promise.all([parts.put("given/all", name, bytes), logs.append(log, Buffer.from(`line ${count}\n`))]);
  process.stdout.write(`${name}\n`);
}
