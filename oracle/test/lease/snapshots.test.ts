import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { type Digest, openBundle, TaskKey } from "@dekuper/protocol";
import { hexToBytes } from "viem";
import type { ClusterDriver, Snapshot } from "../../src/cluster/driver.ts";
import { LeaseJournal } from "../../src/journal/leases.ts";
import { SilenceLimit } from "../../src/lease/silence.ts";
import { Snapshots } from "../../src/lease/snapshots.ts";
import type { BlobStore } from "../../src/store/blob-store.ts";
import { aLease, bytes32 } from "../journal/builders.ts";
import { openDatabase } from "../journal/crash.ts";

const signal = new AbortController().signal;
const secrets = { seed: bytes32(0x5e), salt: bytes32(0x5a), spec: bytes32(0x5c) };
const key = new TaskKey(hexToBytes(secrets.seed), secrets.salt);
const aTree = (fill: number): Snapshot => ({ root: bytes32(fill), parts: [bytes32(fill)], size: 100 });

/** A running lease of two workers, and what their folders hold, by rank. */
function running(t: TestContext, given: { checkpoint?: Digest } = {}) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const { envelope, ...lease } = aLease();
  journal.prepare({ ...lease, envelope: { ...envelope, workers: 2 } });
  journal.recordKey(lease, { ...secrets, ...given });
  const clock = { now: 1_000_000, takesMs: 1_000 };
  const folders: { output: (Snapshot | undefined)[]; checkpoint: (Snapshot | undefined)[] } = {
    output: [],
    checkpoint: [],
  };
  let takes = 0;
  const held: (readonly Digest[] | undefined)[] = [];
  const faults: boolean[] = [];
  const driver: Pick<ClusterDriver, "snapshot"> = {
    snapshot: async (_, rank, { folder, have }, parts) => {
      takes++;
      held.push(have);
      await parts.put(bytes32(0x70 + rank), new Uint8Array());
      if (faults.shift()) throw new Error("the connection broke");
      clock.now += clock.takesMs;
      return folders[folder as keyof typeof folders][rank];
    },
  };
  const stored = new Map<Digest, Uint8Array>();
  const blobs = {
    put: async (name: Digest, bytes: Uint8Array) => void stored.set(name, bytes),
    retain: async () => undefined,
  };
  const snapshots = new Snapshots({
    driver,
    blobs: blobs as Partial<BlobStore> as BlobStore,
    journal,
    clock: { now: () => clock.now },
    log: { info: () => undefined, warn: (fields) => assert.fail(JSON.stringify(fields)) },
    intervalMs: 3_000,
  });
  const record = () => journal.find(lease) ?? assert.fail();
  const consider = async () => {
    snapshots.consider(record(), [0, 1], signal);
    await snapshots.settled();
  };
  const treesIn = async (folder: "output" | "checkpoint") => {
    const bundle = stored.get(record()[folder]?.digest ?? "0x");
    return bundle && (await openBundle(key, bundle)).workers.map(({ tree }) => tree);
  };
  return { journal, clock, folders, snapshots, record, consider, treesIn, takes: () => takes, held, faults };
}

describe("snapshots of running workers", () => {
  it("name the folders of all workers in one bundle, and leave out those without files", async (t) => {
    const { clock, folders, record, consider, treesIn } = running(t);
    folders.output = [undefined, aTree(1)];
    await consider();
    clock.now += 3_000;
    await consider();
    assert.deepEqual(await treesIn("output"), [undefined, bytes32(1)]);
    assert.ok((record().output?.size ?? 0) > 100);
    assert.equal(record().checkpoint, undefined);
  });

  it("do not send again what the node stored before, though it was started again since", async (t) => {
    const { folders, snapshots, record, held } = running(t);
    folders.checkpoint = [{ root: bytes32(1), parts: [bytes32(7), bytes32(1)], size: 100 }, undefined];
    await snapshots.save(record(), [0, 1], signal);
    await snapshots.save(record(), [0, 1], signal);
    assert.deepEqual(held[4]?.toSorted(), [bytes32(1), bytes32(7)]);
  });

  it("may use the parts of the consumer's checkpoint until the worker has saved one", async (t) => {
    const { journal, folders, snapshots, record, held } = running(t, { checkpoint: bytes32(8) });
    journal.parts.add(record(), "input", bytes32(9), [bytes32(9)]);
    folders.checkpoint = [aTree(1)];
    for (let round = 0; round < 2; round++) await snapshots.save(record(), [0], signal);
    assert.deepEqual(held, [[bytes32(9)], [], [bytes32(1)], []]);
  });

  it("go on where the last one broke off", async (t) => {
    const { folders, snapshots, record, held, faults } = running(t);
    folders.output = [aTree(1), aTree(2)];
    faults.push(true);
    const take = async () => {
      const limit = new SilenceLimit(signal, 60_000);
      await snapshots.lastOutput(record(), [0, 1], limit).finally(() => limit.end());
    };
    await assert.rejects(take(), /the connection broke/);
    await take();
    assert.ok(held.at(-1)?.includes(bytes32(0x70)));
  });

  it("fill at most a fifth of the time", async (t) => {
    const { clock, consider, takes } = running(t);
    await consider();
    clock.now += 3_000;
    const began = clock.now;
    for (; clock.now < began + 200_000; clock.now += 500) await consider();
    assert.ok(takes() >= 40 && takes() <= 2 * 40 + 4, `${takes()} s of 200 s, for two folders`);
  });

  it("pause for half a minute at most, however long they take", async (t) => {
    const { clock, consider, takes } = running(t);
    clock.takesMs = 60_000;
    for (let round = 0; round < 3; round++, clock.now += 30_000) await consider();
    assert.equal(takes(), 8);
  });

  it("keep a worker's last checkpoint while it writes the next one", async (t) => {
    const { folders, snapshots, record, treesIn } = running(t);
    for (const now of [
      [aTree(1), aTree(2)],
      [aTree(3), undefined],
    ]) {
      folders.checkpoint = now;
      await snapshots.save(record(), [0, 1], signal);
    }
    assert.deepEqual(await treesIn("checkpoint"), [bytes32(3), bytes32(2)]);
  });

  it("keep the last that was taken from a worker that is lost", async (t) => {
    const { folders, snapshots, record, treesIn } = running(t);
    folders.checkpoint = [aTree(1), aTree(2)];
    await snapshots.save(record(), [0, 1], signal);
    folders.checkpoint = [undefined, aTree(4)];
    await snapshots.save(record(), [undefined, 1], signal);
    assert.deepEqual(await treesIn("checkpoint"), [bytes32(1), bytes32(4)]);
  });

  it("are in the order of the commands' ranks, if some workers are missing", async (t) => {
    const { folders, snapshots, record, treesIn } = running(t);
    folders.checkpoint = folders.output = [aTree(1), aTree(2)];
    await snapshots.save(record(), [0, 1], signal);
    folders.output = [undefined, aTree(3)];
    await snapshots.save(record(), [1], signal);
    assert.deepEqual(await treesIn("checkpoint"), [bytes32(2), undefined]);
    assert.deepEqual(await treesIn("output"), [bytes32(3), bytes32(2)], "the missing rank's output stays");
  });

  it("are the same bundle as long as nothing changes", async (t) => {
    const { folders, snapshots, record } = running(t);
    folders.checkpoint = [aTree(1)];
    await snapshots.save(record(), [0, 1], signal);
    const { checkpoint } = record();
    await snapshots.save(record(), [0, 1], signal);
    assert.deepEqual(record().checkpoint, checkpoint);
  });
});
