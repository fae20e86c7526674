import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { makeOnce } from "../../src/build/make-once.ts";
import { runElsewhere } from "../processes.ts";

it("a maker that is killed while it tells its progress leaves nothing once the folder is made", async (t) => {
  const cacheDir = mkdtempSync(join(tmpdir(), "dkp-once-"));
  t.after(() => rmSync(cacheDir, { recursive: true, force: true }));
  const [folder, options] = [join(cacheDir, "made"), { cacheDir, lockFile: join(cacheDir, "lock") }];
  const killed = runElsewhere(`import { syncBuiltinESMExports } from "node:module";
    import files from "node:fs";
    import { makeOnce } from "./build/make-once.ts";
    await makeOnce(${JSON.stringify(folder)}, ${JSON.stringify(options)}, async (_, tell) => {
      const write = files.writeFileSync;
      files.writeFileSync = (path) => (write(path, '"half a li'), process.kill(process.pid, "SIGKILL"));
      syncBuiltinESMExports();
      tell("half a line");
    });`);
  assert.deepEqual(await once(killed, "exit"), [null, "SIGKILL"]);
  await makeOnce(folder, options, async () => undefined);
  assert.deepEqual(readdirSync(cacheDir), ["made"]);
});
