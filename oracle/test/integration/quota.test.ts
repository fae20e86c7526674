import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { glob } from "node:fs/promises";
import { after, before, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import { until as eventually } from "../until.ts";
import { see } from "./embedded-cluster.ts";
import {
  aLease,
  dismiss,
  folderOf,
  logOf,
  look,
  openDriver,
  runToEnd,
  sh,
  soon,
  start,
  type TestLease,
  untilStage,
} from "./leases.ts";
import { describeBeside } from "./side-by-side.ts";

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

/** The bytes of a pod's files, as the kubelet last counted them. */
async function countedBytes({ workers }: LeaseObservation): Promise<number> {
  type Summary = { pods: { podRef: { uid: string }; "ephemeral-storage"?: { usedBytes?: number } }[] };
  const { pods } = await see<Summary>("/api/v1/nodes/driver/proxy/stats/summary");
  return pods.find(({ podRef }) => podRef.uid === workers[0]?.podUid)?.["ephemeral-storage"]?.usedBytes ?? 0;
}

const driver = await openDriver();

describeBeside("a task that uses all available resources", { concurrency: true }, () => {
  let neighbour: TestLease;
  let podUid: string | undefined;

  before(async () => {
    neighbour = await aLease({ command: sh("while :; do date +%s%N >/output/now; sleep 0.5; done") });
    podUid = (await start(driver, neighbour)).workers[0]?.podUid;
  });
  after(() => dismiss(neighbour));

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
    await using own = await openDriver();
    await using lease = await aLease({ command: sh(bomb), resources: { memoryMiB: 1024 }, grace: 1 });
    const running = await start(own, lease);
    const patience = Date.now() + 180_000;
    for (;;) {
      const { current, max } = await processesOf(running);
      assert.ok(max <= 1024 && current <= max, `${current} of ${max} processes`);
      if (current >= LIMIT) break;
      assert.ok(Date.now() < patience, `only ${current} of ${max} processes`);
      await sleep(200);
    }
    await assertUnharmed();
    await using restarted = await openDriver({ node: own.node }); // it connects while the bomb goes on
    // The driver waits only 10 s for a connection, and the daemon tries again after such an error.
    const isStopSent = () =>
      restarted.stopMain(lease, soon()).then(
        () => true,
        (error) => (error.code === "CLUSTER_UNREACHABLE" ? false : Promise.reject(error)),
      );
    await eventually(isStopSent, "the agent takes the stop");
    const { end } = await untilStage(restarted, lease, "ended");
    assert.notEqual(end?.exitCode, 0);
    assert.equal((await folderOf(restarted, lease)).files.get("kept")?.toString(), "kept\n");
  });

  it("is stopped at its storage and keeps its files, also after the kubelet has counted them; the kubelet deletes a pod beyond its own limit", async () => {
    const full = (script: string) =>
      aLease({
        command: sh(`echo kept >/output/kept; ${script}; sleep 600`),
        resources: { storageMiB: 16 },
        grace: 120,
      });
    await using stopped = await full("dd if=/dev/zero of=/output/fill bs=1M count=64 2>/dev/null");
    await using killed = await full(
      "trap '' TERM; while :; do dd if=/dev/zero bs=1M count=16 >>/root/fill 2>/dev/null; sleep 0.05; done",
    );
    await using evicted = await full("trap '' TERM; dd if=/dev/zero of=/output/fill bs=1M count=48");
    await using strict = await openDriver({ storageHeadroomMiB: 0 });
    await strict.prepare(evicted, soon());

    const exitCodes = [stopped, killed].map(async (lease) => {
      const seen = await runToEnd(driver, lease);
      assert.equal(seen.diskFull, true);
      await eventually(
        async () => (await countedBytes(seen)) > 16 * 2 ** 20,
        "the kubelet has counted",
        2_000,
      );
      return seen.end?.exitCode;
    });
    assert.deepEqual(await Promise.all(exitCodes), [143, 137]);
    assert.match(await logOf(driver, killed), /more than 256 MiB since SIGTERM, so it is killed/);

    // This eviction shows that the kubelet has judged all pods since it counted the first two.
    await start(strict, evicted);
    const gone = await untilStage(strict, evicted, "gone");
    assert.deepEqual([gone.reason, gone.diskFull], ["Evicted", true]);

    for (const lease of [stopped, killed]) {
      const { files } = await folderOf(driver, lease, "output", { maxBytes: 2 ** 20 });
      assert.equal(files.get("kept")?.toString(), "kept\n");
    }
    await assertUnharmed();
  });
});
