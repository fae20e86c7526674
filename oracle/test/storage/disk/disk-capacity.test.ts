import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { unless } from "../../../../test/lib/needs.ts";
import { DOWNLOAD_CACHE_PIN, savedPinPrefixOfKind, uploadPinOf } from "../../../src/storage/chunks/pins.ts";
import { DiskAllocator, type DiskAllocatorDeps } from "../../../src/storage/disk/disk-capacity.ts";
import { LeaseJournal, type LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { aPart } from "../../peers/network.ts";
import { openStore } from "../../stores.ts";
import { address, aLease, aResult, bytes32 } from "../journal/builders.ts";
import { openDatabase } from "../journal/crash.ts";

const MIB = 2 ** 20;

/** A node whose disk has 40 MiB. */
async function aNode(t: TestContext, overcommit = 1, more: Partial<DiskAllocatorDeps> = {}) {
  const disk = scratchFolder();
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=40m", "tmpfs", disk]);
  const blobs = await openStore(disk);
  t.after(async () => {
    await blobs.close();
    execFileSync("umount", [disk]);
  });
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const evicted: string[] = [];
  let now = 0;
  const allocator = new DiskAllocator({
    ...{ blobs, journal, minFreeBytes: 0, overcommit: () => overcommit, ...more },
    freeCaches: async () => undefined,
    onEvicted: ({ taskId }) => void evicted.push(taskId),
    now: () => {
      now += 2_000;
      return now;
    },
  });
  const envelopeOf = (storageMiB: number, workers = 1) => {
    const { envelope } = aLease();
    return { ...envelope, workers, inputBytes: 0, resources: { ...envelope.resources, storageMiB } };
  };
  const order = (task: number, storageMiB: number, consumer = address(3)) =>
    journal.prepare({ ...aLease({ taskId: bytes32(task) }), consumer, envelope: envelopeOf(storageMiB) });
  const fill = async (pin: string, mib: number) => {
    for (let left = mib; left > 0; left -= 4) {
      const { name, bytes } = aPart(randomBytes(Math.min(left, 4) * MIB));
      await blobs.put(pin, name, bytes);
    }
  };
  const hire = (lease: LeaseRecord) => journal.recordOrder(lease, 1);
  return { disk, blobs, journal, allocator, evicted, envelopeOf, order, fill, hire };
}

// A small disk is a mount: that takes root, as the embedded cluster does.
describe("a node's disk", { skip: unless("root") }, () => {
  it("can spare half of what is not reserved, for a task that leaves its storage open", async (t) => {
    const { allocator, envelopeOf, order, hire } = await aNode(t);
    const spare = (await allocator.spareStorageOf(envelopeOf(100))) ?? 0;
    assert.ok(spare === 9 || spare === 10, `${spare} MiB`);
    assert.equal(await allocator.spareStorageOf(envelopeOf(spare)), undefined);
    hire(order(1, spare));
    assert.equal(await allocator.spareStorageOf(envelopeOf(100, 2)), 2);
  });

  it("holds an order only with two copies of what all its workers can save", async (t) => {
    const { allocator, envelopeOf } = await aNode(t);
    assert.equal(await allocator.refusalOf(envelopeOf(9, 2)), undefined);
    assert.deepEqual(await allocator.refusalOf(envelopeOf(11, 2)), {
      reason: "disk",
      needs: "44.0 MiB",
      has: "40.0 MiB",
    });
    assert.equal(await (await aNode(t, 2)).allocator.refusalOf(envelopeOf(11, 2)), undefined);
  });

  it("is reserved from the hire to the result, whether or not the lease has used it", async (t) => {
    const { allocator, journal, envelopeOf, order, hire, fill } = await aNode(t);
    const lease = order(1, 15);
    assert.equal(await allocator.refusalOf(envelopeOf(15)), undefined);
    hire(lease);
    assert.equal((await allocator.refusalOf(envelopeOf(6)))?.reason, "disk-reserved");
    await fill(savedPinPrefixOfKind(lease, "checkpoint") + bytes32(1), 8);
    const checkpoint = { digest: bytes32(1), size: 8 * MIB, takenAt: 1, trees: [] };
    journal.recordSnapshot(lease, { kind: "preferred", takenAt: 1, checkpoint });
    assert.deepEqual(
      [await allocator.refusalOf(envelopeOf(4)), (await allocator.refusalOf(envelopeOf(6)))?.reason],
      [undefined, "disk-reserved"],
    );
    journal.recordResult(lease, aResult());
    assert.equal(await allocator.refusalOf(envelopeOf(15)), undefined);
  });

  it("counts the uploads of an unpaid order as free, and those of a paid one as reserved", async (t) => {
    const { allocator, envelopeOf, order, hire, fill } = await aNode(t);
    const lease = order(1, 1);
    await fill(uploadPinOf(lease), 16);
    assert.equal(await allocator.refusalOf(envelopeOf(15)), undefined);
    hire(lease);
    assert.equal((await allocator.refusalOf(envelopeOf(15)))?.reason, "disk-reserved");
  });

  it("counts caches as free, and gives uploads no room that a lease has reserved", async (t) => {
    const { allocator, blobs, envelopeOf, order, hire, fill } = await aNode(t);
    await fill(DOWNLOAD_CACHE_PIN, 32);
    assert.equal(await allocator.refusalOf(envelopeOf(15)), undefined);
    hire(order(1, 15));
    const other = order(2, 15);
    assert.equal((await allocator.grant(other.consumer, other, 8 * MIB)).pin, uploadPinOf(other));
    assert.deepEqual(await blobs.pins(DOWNLOAD_CACHE_PIN), []);
    await assert.rejects(allocator.grant(other.consumer, other, 12 * MIB), { code: "DISK_FULL" });
    await assert.rejects(allocator.grant(address(9), other, 1), { code: "NOT_FOUND" });
  });

  it("gives up unpaid data when a pod's own files reach the reserve, and keeps what is paid", async (t) => {
    const { allocator, blobs, disk, order, hire, fill } = await aNode(t, 1, {
      minFreeBytes: 8 * MIB,
      copies: 3,
    });
    const paid = order(1, 8);
    hire(paid);
    await fill(savedPinPrefixOfKind(paid, "checkpoint") + bytes32(1), 8);
    await fill(DOWNLOAD_CACHE_PIN, 20);
    assert.ok((await allocator.availableBytes()) > 23 * MIB);
    writeFileSync(join(disk, "of-a-pod"), randomBytes(8 * MIB));
    assert.ok((await allocator.make(0)) > 0);
    assert.deepEqual(
      (await blobs.pins("")).map(({ name }) => name),
      [savedPinPrefixOfKind(paid, "checkpoint") + bytes32(1)],
    );
  });

  it("sells neither its reserve nor the room for pods' own files", async (t) => {
    const { allocator, envelopeOf } = await aNode(t, 1, { minFreeBytes: 8 * MIB, copies: 3 });
    assert.equal(await allocator.refusalOf(envelopeOf(10)), undefined);
    assert.deepEqual(await allocator.refusalOf(envelopeOf(11)), {
      reason: "disk",
      needs: "33.0 MiB",
      has: "32.0 MiB",
    });
  });

  it("lets a download displace older ones, but no order", async (t) => {
    const { allocator, blobs, evicted, order, fill } = await aNode(t, 1, { minFreeBytes: 8 * MIB });
    await fill(uploadPinOf(order(1, 4)), 8);
    await fill(DOWNLOAD_CACHE_PIN, 20);
    await allocator.requireSpare(8 * MIB);
    assert.deepEqual(await blobs.pins(DOWNLOAD_CACHE_PIN), []);
    await assert.rejects(allocator.requireSpare(28 * MIB), { code: "DISK_FULL" });
    assert.deepEqual(evicted, []);
  });

  it("takes room from the unpaid orders of the consumer who holds most, and refuses those orders", async (t) => {
    const { allocator, evicted, order, fill } = await aNode(t);
    const [greedy, modest] = [order(1, 20), order(2, 20, address(4))];
    await fill(uploadPinOf(greedy), 28);
    await fill(uploadPinOf(modest), 8);
    await assert.rejects(allocator.grant(greedy.consumer, greedy, 8 * MIB), { code: "DISK_FULL" });
    await allocator.grant(modest.consumer, modest, 8 * MIB);
    assert.deepEqual(evicted, [greedy.taskId]);
  });

  for (const folder of ["checkpoint", "output"] as const)
    it(`gives up the ${folder} before the last when it is full, and never the last`, async (t) => {
      const { allocator, journal, blobs, order, hire, fill } = await aNode(t);
      const lease = order(1, 16);
      hire(lease);
      for (const root of [bytes32(1), bytes32(2)]) {
        await fill(savedPinPrefixOfKind(lease, folder) + root, 16);
        journal.recordSnapshot(lease, {
          kind: "preferred",
          takenAt: Number(root.slice(-2)),
          [folder]: {
            digest: root,
            size: 1,
            takenAt: 1,
            trees: [{ root, size: 1 }],
          },
        });
      }
      assert.ok((await allocator.make(16 * MIB)) >= 16 * MIB);
      assert.ok((await allocator.make(32 * MIB)) < 32 * MIB);
      assert.deepEqual(
        (await blobs.pins("")).map(({ name }) => name),
        [savedPinPrefixOfKind(lease, folder) + bytes32(2)],
      );
      assert.equal(journal.find(lease)?.previousCheckpoint, undefined);
      assert.equal(journal.find(lease)?.previous, undefined);
    });
});
