import assert from "node:assert/strict";
import { it } from "node:test";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { see } from "./embedded-cluster.ts";
import {
  aLease,
  dismiss,
  folderOf,
  inPod,
  kindsOf,
  logOf,
  look,
  openDriver,
  prepare,
  runToEnd,
  sh,
  soon,
  start,
  unschedulable,
  until,
  untilLogged,
  untilStage,
} from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

const driver = await openDriver();

describeBeside("how a command ends", { concurrency: 1 }, () => {
  const next = sharedPods(driver, { resources: { memoryMiB: 32 } });

  it("is told with exit code, time and image", async () => {
    const begun = Math.floor(Date.now() / 1000);
    const lease = await next({ command: sh("exit 3") });
    const { end, imageDigest } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, end?.outOfMemory, end?.timeLimit, end?.rank], [3, false, false, 0]);
    assert.ok((end?.finishedAt ?? 0) >= begun);
    assert.equal(imageDigest, `0x${lease.envelope.image.split("sha256:")[1]}`);
  });

  it("is by a signal, which is not taken for a lack of memory", async () => {
    const lease = await next({ command: sh("kill -KILL $$") });
    const { end } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, end?.outOfMemory], [137, false]);
  });

  it("is by its time limit, even if it ignores SIGTERM, and its output can still be read", async () => {
    // An earlier attempt writes the file, because a busy machine may need more than the second that this one has.
    const earlier = await next({ command: sh("echo kept >/output/kept") });
    await runToEnd(driver, earlier);
    const outputs = [(await folderOf(driver, earlier)).snapshot.root];
    const script = "trap '' TERM; while :; do sleep 1; done";
    const lease = await next({ command: sh(script), runSeconds: 1, grace: 1 });
    const { end } = await runToEnd(driver, { ...lease, run: { ...lease.run, outputs } });
    assert.deepEqual([end?.timeLimit, end?.outOfMemory], [true, false]);
    assert.notEqual(end?.exitCode, 0);
    assert.equal((await folderOf(driver, lease)).files.get("kept")?.toString(), "kept\n");
  });

  it("is by a stop: all its processes get TERM, and as much time as the task says", async () => {
    const script = `trap 'echo told; wait; exit 9' TERM
      sh -c "trap 'sleep 7; echo child >/output/c; exit' TERM; echo up; while :; do sleep 0.1; done" & wait`;
    const lease = await next({ command: sh(script), grace: 120 });
    await start(driver, lease);
    await untilLogged(driver, lease, "up");
    await driver.stopMain(lease, soon());
    await driver.stopMain(lease, soon());
    const { end } = await untilStage(driver, lease, "ended");
    assert.deepEqual([end?.exitCode, end?.timeLimit], [9, false]);
    assert.equal((await folderOf(driver, lease)).files.get("c")?.toString(), "child\n");
    assert.match(await logOf(driver, lease), /^told$/m);
  });

  // Last, because the kernel may kill the whole container.
  it("is out of memory if it used more than ordered: its output is as it left it, and does not count as finished", async () => {
    const script = `head -c 4096 /dev/zero >/output/last.pt; echo saved; until [ -e /tmp/.dekuper-go ]; do sleep 0.1; done
      exec 3>/output/last.pt; echo half >&3; echo saving; until [ -e /tmp/.dekuper-grow ]; do sleep 0.1; done
      echo late >/output/late; a=x; while :; do a=$a$a; done`;
    const lease = await next({ command: sh(script) });
    await start(driver, lease);
    await untilLogged(driver, lease, "saved");
    const { parts: have } = (await folderOf(driver, lease)).snapshot;
    await inPod(driver, lease, ": >/tmp/.dekuper-go");
    await untilLogged(driver, lease, "saving");
    await folderOf(driver, lease, "output", { have });
    await inPod(driver, lease, ": >/tmp/.dekuper-grow").catch(() => undefined); // the kernel may kill this too
    const { end } = await untilStage(driver, lease, "ended");
    assert.deepEqual([end?.exitCode, end?.outOfMemory], [137, true]);
    const { files } = await folderOf(driver, lease, "output", { have });
    assert.deepEqual([`${files.get("last.pt")}`, `${files.get("late")}`], ["half\n", "late\n"]);
    assert.partialDeepStrictEqual(await driver.freeze(lease, 0, soon(), { action: "look" }), {
      hasEnded: true,
      activity: { phase: "saving" },
    });
  });
});

describeBeside("a lease that is no longer needed", { concurrency: 5 }, () => {
  it("is torn down with everything in it while its neighbour stays, can be made again, and frees its machine when it is released", async () => {
    const login = { username: "me", password: "secret" };
    await using lease = await aLease({ command: sh("exit 5"), login });
    await using neighbour = await aLease();
    const [first, other] = await Promise.all([start(driver, lease), prepare(driver, neighbour)]);
    assert.deepEqual(await kindsOf(lease), ["Job", "NetworkPolicy", "Secret", "ServiceAccount"]);
    await driver.tearDown(lease, soon());
    await driver.tearDown(lease, soon());
    await assert.rejects(see(`/api/v1/namespaces/${namespaceOf(lease)}`), { status: 404 });
    assert.deepEqual([await look(driver, lease), await kindsOf(lease)], [undefined, []]);
    const still = await look(driver, neighbour);
    assert.deepEqual([still?.workers, still?.stage], [other.workers, "ready"]);

    const again = await runToEnd(driver, lease);
    assert.notEqual(again.workers[0]?.podUid, first.workers[0]?.podUid);
    assert.equal(again.end?.exitCode, 5);

    await driver.release(lease, soon());
    assert.equal((await untilStage(driver, lease, "gone")).reason, "Completed");
    await until(
      driver,
      lease,
      "it has no pods",
      (now) => now?.workers.every(({ podUid }) => !podUid) === true,
    );
    const read = driver.snapshot(lease, 0, { folder: "output", maxBytes: 1 }, lease.parts, soon());
    await assert.rejects(read, { code: "CLUSTER_UNREACHABLE" });
  });

  it("is never made again after its Job was deleted", async () => {
    await using lease = await aLease({ resources: unschedulable });
    await driver.prepare(lease, soon());
    await dismiss(lease);
    const gone = await untilStage(driver, lease, "gone");
    assert.equal(gone.reason, "JobDeleted");
    await driver.prepare(lease, soon());
    assert.equal((await look(driver, lease))?.stage, "gone");
  });

  it("is neither seen nor torn down by another node's oracle", async () => {
    await using stranger = await openDriver();
    await using lease = await aLease({ resources: unschedulable });
    await driver.prepare(lease, soon());
    assert.equal(await look(stranger, lease), undefined);
    await assert.rejects(stranger.tearDown(lease, soon()), { code: "CLUSTER_REFUSED" });
    const seen = await until(driver, lease, "it is there", (now) => now !== undefined);
    assert.equal(seen.terminating, false);
  });
});
