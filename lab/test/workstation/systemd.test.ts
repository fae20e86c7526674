import assert from "node:assert/strict";
import { it } from "node:test";
import { stopKindOf, whyStopping } from "../../src/workstation/systemd.ts";

it("tells a restart, a reboot and a stop apart by systemd's jobs", () => {
  const stop = " 912 dekuper-node.service stop  running\n";
  assert.deepEqual(
    [
      "701 dekuper-node.service restart running\n",
      "702 other.service stop running\n",
      stop,
      `${stop} 850 poweroff.target      start waiting\n`,
      `${stop} 850 reboot.target        start waiting\n`,
    ].map(stopKindOf),
    ["restart", "restart", "stop", "stop", "reboot"],
  );
});

it("counts a signal as a stop outside its unit, where nothing would start it again", async () => {
  assert.equal(await whyStopping({ SYSTEMD_EXEC_PID: String(process.ppid) }), "stop");
});
