import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { it } from "node:test";
import { lockHolder } from "@dekuper/protocol/host";
import { workstationFiles } from "../../../cli/src/plugin-api.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { serviceLockOf, stopService } from "../../src/workstation/unit.ts";

it("stops a workstation's service that was started by hand", async (t) => {
  const env = { DEKUPER_NODE_DIR: scratchFolder(), DEKUPER_UNIT_DIR: scratchFolder() };
  const lock = serviceLockOf(workstationFiles(env));
  const script = `const { acquireLock } = await import(process.argv[1]);
    await acquireLock(process.argv[2]);
    console.log("locked");
    process.stdin.resume();`;
  const args = ["--input-type=module", "--eval", script, import.meta.resolve("@dekuper/protocol/host"), lock];
  const service = spawn(process.execPath, args, { stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => service.kill());
  await once(service.stdout, "data");
  assert.equal(lockHolder(lock)?.pid, service.pid);
  await stopService(env);
  assert.equal(lockHolder(lock), undefined);
});
