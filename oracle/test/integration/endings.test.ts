import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Digest } from "@dekuper/protocol";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { kubectl } from "./embedded-cluster.ts";
import {
  aLease,
  dismiss,
  driver,
  folderOf,
  logOf,
  look,
  openDriver,
  prepare,
  runToEnd,
  sh,
  soon,
  start,
  until,
  untilStage,
} from "./leases.ts";

describe("how a command ends", { concurrency: 5 }, () => {
  it("is told with exit code, time and image", async () => {
    const begun = Math.floor(Date.now() / 1000);
    await using lease = await aLease({ command: sh("exit 3") });
    const { end, imageDigest } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, end?.outOfMemory, end?.timeLimit, end?.rank], [3, false, false, 0]);
    assert.ok((end?.finishedAt ?? 0) >= begun);
    assert.equal(imageDigest, `0x${lease.envelope.image.split("sha256:")[1]}`);
  });

  it("is by a signal, which is not taken for a lack of memory", async () => {
    await using lease = await aLease({ command: sh("kill -KILL $$") });
    const { end } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, end?.outOfMemory], [137, false]);
  });

  it("is out of memory if it used more than ordered, and its output can still be read", async () => {
    const script = "echo kept >/output/kept; a=x; while :; do a=$a$a; done";
    await using lease = await aLease({ command: sh(script), resources: { memoryMiB: 32 } });
    const { end } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, end?.outOfMemory], [137, true]);
    assert.equal((await folderOf(driver, lease)).files.get("kept")?.toString(), "kept\n");
  });

  it("is out of memory in the middle of a save, and the whole copy stays", async () => {
    const script = `echo whole >/output/last.pt; echo saved; until [ -e /tmp/go ]; do sleep 0.1; done
      exec 3>/output/last.pt; echo half >&3; echo saving; until [ -e /tmp/grow ]; do sleep 0.1; done
      a=x; while :; do a=$a$a; done`;
    await using lease = await aLease({ command: sh(script), resources: { memoryMiB: 32 } });
    const wish = { folder: "output", maxBytes: 2 ** 20 } as const;
    const snapshotAt = async (line: string, next: string, have: readonly Digest[] = []) => {
      const { bytes } = await driver.readLog(lease, { rank: 0, offset: 0, follow: true }, soon());
      let log = "";
      for await (const piece of bytes) {
        log += Buffer.from(piece).toString();
        if (log.includes(line)) break;
      }
      const taken = await driver.snapshot(lease, 0, { ...wish, have }, lease.parts, soon());
      await kubectl(["exec", "-n", namespaceOf(lease), podName, "-c", "main", "--", "touch", next]).catch(
        () => undefined,
      );
      return taken ?? assert.fail("there is no snapshot");
    };
    const podName = (await start(driver, lease)).workers[0]?.podName ?? "";
    const whole = await snapshotAt("saved", "/tmp/go");
    await snapshotAt("saving", "/tmp/grow", whole.parts);
    assert.equal((await untilStage(driver, lease, "ended")).end?.outOfMemory, true);
    const last = await driver.snapshot(lease, 0, { ...wish, have: whole.parts }, lease.parts, soon());
    assert.equal(last?.root, whole.root);
  });

  it("is by its time limit, even if it ignores SIGTERM, and its output can still be read", async () => {
    const script = "trap '' TERM; echo kept >/output/kept; while :; do sleep 1; done";
    await using lease = await aLease({ command: sh(script), runSeconds: 1, grace: 2 });
    const { end } = await runToEnd(driver, lease);
    assert.deepEqual([end?.timeLimit, end?.outOfMemory], [true, false]);
    assert.notEqual(end?.exitCode, 0);
    assert.equal((await folderOf(driver, lease)).files.get("kept")?.toString(), "kept\n");
  });

  it("is by a stop: all its processes get TERM, and as much time as the task says", async () => {
    const script = `trap 'echo told; wait; exit 9' TERM
      sh -c "trap 'sleep 7; echo child >/output/c; exit' TERM; echo up; while :; do sleep 0.1; done" & wait`;
    await using lease = await aLease({ command: sh(script), grace: 20 });
    await start(driver, lease);
    const { bytes } = await driver.readLog(lease, { rank: 0, offset: 0, follow: true }, soon());
    for await (const _ of bytes) break;
    await driver.stopMain(lease, soon());
    await driver.stopMain(lease, soon());
    const { end } = await untilStage(driver, lease, "ended");
    assert.deepEqual([end?.exitCode, end?.timeLimit], [9, false]);
    assert.equal((await folderOf(driver, lease)).files.get("c")?.toString(), "child\n");
    assert.match(await logOf(driver, lease), /^told$/m);
  });
});

describe("a lease that is no longer needed", { concurrency: 5 }, () => {
  it("frees its machine when it is released, and nothing can be read from it afterwards", async () => {
    await using lease = await aLease({ command: sh("true") });
    await runToEnd(driver, lease);
    await driver.release(lease, soon());
    const seen = await untilStage(driver, lease, "gone");
    assert.equal(seen.reason, "Completed");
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
    await using lease = await aLease();
    await start(driver, lease);
    await kubectl(["delete", "job", "--all", "-n", namespaceOf(lease)]);
    const gone = await untilStage(driver, lease, "gone");
    assert.equal(gone.reason, "JobDeleted");
    await driver.prepare(lease, soon());
    assert.equal((await look(driver, lease))?.stage, "gone");
  });

  it("is torn down with everything in it, and its neighbour stays", async () => {
    const [ended, neighbour] = [await aLease(), await aLease()];
    const [, other] = await Promise.all([start(driver, ended), prepare(driver, neighbour)]);
    await driver.tearDown(ended, soon());
    await driver.tearDown(ended, soon());
    assert.equal(await kubectl(["get", "namespace", namespaceOf(ended), "--ignore-not-found"]), "");
    assert.equal(await look(driver, ended), undefined);
    const still = await look(driver, neighbour);
    assert.deepEqual([still?.workers, still?.stage], [other.workers, "ready"]);
    await dismiss(neighbour);
  });

  it("can be made again after it was torn down", async () => {
    await using lease = await aLease({ command: sh("exit 5") });
    const first = await start(driver, lease);
    await driver.tearDown(lease, soon());
    const again = await runToEnd(driver, lease);
    assert.notEqual(again.workers[0]?.podUid, first.workers[0]?.podUid);
    assert.equal(again.end?.exitCode, 5);
  });

  it("is neither seen nor torn down by another node's oracle", async () => {
    const stranger = await openDriver({ node: `0x${"99".repeat(20)}` });
    await using lease = await aLease({ resources: { gpus: 1, gpuModel: "none" } });
    await driver.prepare(lease, soon());
    assert.equal(await look(stranger, lease), undefined);
    await assert.rejects(stranger.tearDown(lease, soon()), { code: "CLUSTER_REFUSED" });
    const seen = await until(driver, lease, "it is there", (now) => now !== undefined);
    assert.equal(seen.terminating, false);
  });
});
