import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { checkDisk } from "../../src/doctor/node-checks.ts";

it("the doctor says how much `storage` a node's disk can sell, also before the state folder exists", async () => {
  const stateDir = join(scratchFolder(), "not/yet");
  const { ok, detail } = await checkDisk({ stateDir, diskOvercommit: 1 });
  assert.ok(ok);
  assert.match(detail, /^[\d.]+ \w+ are free: running orders can have [\d.]+ \w+ of `storage` together$/);
  const small = await checkDisk({ stateDir, diskOvercommit: 1e-9 });
  assert.deepEqual([small.ok, /Enlarge/.test(small.hint ?? "")], [false, true]);
});
