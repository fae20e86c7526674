import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { glob } from "node:fs/promises";
import { before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import {
  aLease,
  driver,
  folderOf,
  look,
  openDriver,
  sh,
  soon,
  start,
  type TestLease,
  until,
  untilStage,
} from "./leases.ts";

/** How many processes a pod has and may have, as the kernel counts them. */
async function processesOf({ workers }: LeaseObservation): Promise<{ current: number; max: number }> {
  const podUid = workers[0]?.podUid;
  for await (const folder of glob(`/sys/fs/cgroup/{,pids/}dekuper-*/kubepods/*/pod${podUid}`)) {
    const read = (file: string) => Number(readFileSync(`${folder}/${file}`, "utf8"));
    return { current: read("pids.current"), max: read("pids.max") };
  }
  throw new Error(`pod ${podUid} has no cgroup`);
}

/** Processes of a command with one vCPU: fewer than the pod's 1,024, so that the agent keeps some. */
const LIMIT = 900;

describe("a task that uses all available resources", { concurrency: true }, () => {
  let neighbour: TestLease;
  let podUid: string | undefined;

  before(async () => {
    neighbour = await aLease({ command: sh("while :; do date +%s%N >/output/now; sleep 0.2; done") });
    podUid = (await start(driver, neighbour)).workers[0]?.podUid;
  });

  /** Checks that the neighbour still does its work. */
  async function assertUnharmed(): Promise<void> {
    const seen = await look(driver, neighbour);
    assert.deepEqual([seen?.stage, seen?.workers[0]?.podUid], ["running", podUid]);
    const now = async () => (await folderOf(driver, neighbour)).files.get("now")?.toString();
    const first = await now();
    for (const end = Date.now() + 180_000; (await now()) === first; await sleep(250))
      assert.ok(Date.now() < end, "the neighbour stands still");
  }

  it("cannot have more processes than allowed, can be stopped, and its output can be read", async () => {
    const bomb =
      "echo kept >/output/kept; trap '' TERM; while :; do ( while :; do sleep 600 & done ) 2>/dev/null; done";
    await using lease = await aLease({ command: sh(bomb), resources: { memoryMiB: 1024 } });
    const running = await start(driver, lease);
    const patience = Date.now() + 180_000;
    for (;;) {
      const { current, max } = await processesOf(running);
      assert.ok(max <= 1024 && current <= max, `${current} of ${max} processes`);
      if (current >= LIMIT) break;
      assert.ok(Date.now() < patience, `only ${current} of ${max} processes`);
      await sleep(200);
    }
    await assertUnharmed();
    const restarted = await openDriver(); // it connects while the bomb goes on
    await restarted.stopMain(lease, soon());
    const { end } = await untilStage(restarted, lease, "ended");
    assert.notEqual(end?.exitCode, 0);
    assert.equal((await folderOf(restarted, lease)).files.get("kept")?.toString(), "kept\n");
    await restarted.stop();
  });

  for (const folder of ["/output", "/root"])
    it(`ends with a full disk if it writes more than it ordered into ${folder}`, async () => {
      await using lease = await aLease({
        command: sh(`dd if=/dev/zero of=${folder}/fill bs=1M count=48; sleep 600`),
        resources: { storageMiB: 16 },
      });
      await start(driver, lease);
      await until(driver, lease, "its disk is full", (seen) => seen?.diskFull === true);
      await assertUnharmed();
    });

  it("is deleted by the kubelet if it goes on filling its disk after SIGTERM", async () => {
    await using lease = await aLease({
      command: sh("trap '' TERM; dd if=/dev/zero of=/output/fill bs=1M count=48; sleep 600"),
      resources: { storageMiB: 16 },
      grace: 60,
    });
    await start(driver, lease);
    const gone = await untilStage(driver, lease, "gone");
    assert.deepEqual([gone.reason, gone.diskFull], ["Evicted", true]);
  });
});
