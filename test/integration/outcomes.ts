/** What a real pod observes about a command's processes and memory. */

import assert from "node:assert/strict";
import { it } from "node:test";
import type { TestMarket } from "../kit/market.ts";

export function testOutcomes(network: TestMarket): void {
  it("the outcome names every worker's killed processes and skipped lines after a success, and so does a later show", async () => {
    const { user } = await network.consumer();
    const file = user.task(
      "quiet",
      "if [ $NODE_RANK = 0 ]; then absent || true; else setsid sleep 900 & fi; true",
      {
        workers: 2,
      },
    );
    const wanted = [
      { kind: "not-run", count: 1, rank: 0, reason: "not-found", program: "absent" },
      { kind: "left-running", count: 1, rank: 1, command: "sleep" },
    ];
    assert.deepEqual((await user.json("run", file, "--wait")).incidents, wanted);
    assert.deepEqual((await user.json("show", "quiet")).incidents, wanted);
  });

  it("the outcome blames a /dev/shm that was full for a moment, and its remedy cures the run", async () => {
    const { user } = await network.consumer();
    // The segment has no name, and is freed when the process dies of SIGBUS.
    user.write({
      "fill.py": `import mmap, tempfile
with tempfile.TemporaryFile(dir="/dev/shm") as file:
    file.truncate(300 << 20)
    segment = mmap.mmap(file.fileno(), 0)
    for at in range(0, len(segment), 4096):
        segment[at] = 1`,
    });
    const flags = ["--cpu", "1", "--storage", "2Gi", "--yes", "--wait", "--json", "--memory"];
    const run = user.start("run", "fill.py", ...flags, "512Mi");
    await run.ended;
    const { incidents, advice } = JSON.parse(run.stdout());
    assert.equal(incidents[0].kind, "shm-full", run.stdout());
    assert.match(advice.cause, /more than 256Mi of shared memory/);
    assert.match(await user.run("run", "fill.py", ...flags, advice.setting.value), /"outcome": ?"Success"/);
  });

  it("the outcome names a kill for memory, whether it hits a child or the whole container", async () => {
    const { user } = await network.consumer();
    const run = user.start(
      "run",
      user.task("greedy", "dd if=/dev/zero of=/dev/null bs=500M count=1 || true"),
      "--yes",
      "--wait",
      "--json",
    );
    assert.notEqual(await run.ended, 0);
    assert.equal(JSON.parse(run.stdout()).incidents?.[0]?.kind, "memory-kill", run.stdout());
  });
}
