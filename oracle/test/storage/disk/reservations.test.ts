import assert from "node:assert/strict";
import { it, type TestContext } from "node:test";
import type { Envelope } from "@dekuper/protocol";
import { Health } from "../../../src/offers/availability/health.ts";
import { DiskAllocator } from "../../../src/storage/disk/disk-capacity.ts";
import { requiredDiskBytes } from "../../../src/storage/disk/reservations.ts";
import { LeaseJournal } from "../../../src/storage/journal/leases.ts";
import { aLease, aResult, bytes32 } from "../journal/builders.ts";
import { openDatabase } from "../journal/crash.ts";

const GIB = 2 ** 30;

/** Sizes are in GiB for each worker. */
function envelopeOf(inputs: number, storage: number, workers = 1): Envelope {
  const { envelope } = aLease();
  return {
    ...envelope,
    workers,
    inputBytes: inputs * GIB,
    resources: { ...envelope.resources, storageMiB: storage * 1024 },
  };
}

function aNode(t: TestContext, freeGiB: number) {
  const blobs = {
    freeBytes: async () => freeGiB * GIB,
    bytesOf: t.mock.fn(async (_: readonly string[]) => 0),
    pins: t.mock.fn(async () => []),
    drop: async () => undefined,
  };
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const start = () =>
    new DiskAllocator({
      blobs,
      journal,
      minFreeBytes: 0,
      overcommit: () => 1,
      now: Date.now,
      freeCaches: async () => undefined,
      onEvicted: () => undefined,
    });
  const hire = (task: number, envelope: Envelope) => {
    const lease = journal.prepare({ ...aLease({ taskId: bytes32(task) }), envelope });
    journal.recordOrder(lease, 1);
    return lease;
  };
  return { blobs, journal, allocator: start(), start, hire };
}

it("unchanged inputs count once, however many workers read them", () => {
  assert.equal(requiredDiskBytes(envelopeOf(131, 141, 8)) / GIB, 291);
  assert.equal(requiredDiskBytes(envelopeOf(131, 132, 80)) / GIB, 291);
  assert.equal(requiredDiskBytes({ ...envelopeOf(131, 141, 8), shareBytes: 100 * GIB }) / GIB, 991);
});

it("each pod's copy of the inputs counts if the pods share the node's disk", () => {
  assert.equal(requiredDiskBytes(envelopeOf(131, 141, 8), 3) / GIB, 291 + 8 * 141);
});

it("a task that leaves its storage open gets half of what its inputs leave", async (t) => {
  assert.equal(await aNode(t, 1_000).allocator.spareStorageOf(envelopeOf(680, 2_000, 8)), 690 * 1024);
});

it("a script that rewrites its inputs gets a larger reservation, which outlasts the daemon", async (t) => {
  const { allocator, journal, start, hire } = aNode(t, 300);
  const lease = hire(1, envelopeOf(100, 110));
  const next = envelopeOf(0, 120);
  assert.equal(await allocator.refusalOf(next), undefined);
  await allocator.admitSnapshot(lease, 100 * GIB);
  assert.deepEqual(await allocator.refusalOf(next), { reason: "disk-reserved" });
  const output = { digest: bytes32(1), size: 100 * GIB, takenAt: 1, trees: [] };
  journal.recordSnapshot(lease, { kind: "preferred", takenAt: 1, output });
  assert.deepEqual(await start().refusalOf(next), { reason: "disk-reserved" });
});

it("rewritten inputs wait for the space that another lease was sold, and get it before any new order", async (t) => {
  const { allocator, journal, hire } = aNode(t, 150);
  const [lease, neighbour] = [hire(1, envelopeOf(100, 110)), hire(2, envelopeOf(0, 40))];
  await allocator.admitSnapshot(lease, 70 * GIB);
  await assert.rejects(allocator.admitSnapshot(lease, 100 * GIB), { code: "DISK_FULL", message: /lacks 30/ });
  await allocator.admitSnapshot(neighbour, 41 * GIB);
  journal.recordResult(neighbour, aResult());
  assert.deepEqual(await allocator.refusalOf(envelopeOf(0, 1)), { reason: "disk-reserved" });
  await allocator.admitSnapshot(lease, 100 * GIB);
});

it("the disk counts as full only for the lease that has outgrown its reservation", async (t) => {
  const { allocator, hire } = aNode(t, 150);
  const [lease, neighbour] = [hire(1, envelopeOf(100, 110)), hire(2, envelopeOf(0, 40))];
  let now = 0;
  const health = new Health({ now: () => now });
  await allocator.admitSnapshot(lease, 100 * GIB).catch((error) => health.note(error));
  assert.equal(health.isDiskFullFor(lease), true);
  assert.equal(health.isDiskFullFor(neighbour), false);
  now += 60_000;
  assert.equal(health.isDiskFullFor(lease), false);
});

it("rewritten inputs are saved on a sold-out disk if the storage holds both versions", async (t) => {
  const { allocator, hire } = aNode(t, 280);
  const lease = hire(1, envelopeOf(100, 200));
  hire(2, envelopeOf(0, 40));
  assert.deepEqual(await allocator.refusalOf(envelopeOf(0, 1)), { reason: "disk-reserved" });
  await assert.doesNotReject(allocator.admitSnapshot(lease, 100 * GIB));
});

it("an offer reads only the store's totals, whether it is accepted, reduced or refused", async (t) => {
  const { allocator, blobs, hire } = aNode(t, 100);
  for (const task of [1, 2, 3]) hire(task, envelopeOf(0, 10));
  for (const [storage, reason] of [[1], [20], [21, "disk-reserved"], [51, "disk"]] as const) {
    assert.equal((await allocator.refusalOf(envelopeOf(0, storage)))?.reason, reason);
    await allocator.spareStorageOf(envelopeOf(0, storage));
  }
  const prefixes = new Set(blobs.bytesOf.mock.calls.flatMap((call) => call.arguments[0]));
  assert.deepEqual([blobs.pins.mock.callCount(), [...prefixes]], [0, ["spare/", "cache/", "given/"]]);
});
