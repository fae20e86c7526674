import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import type { RemoteInput } from "@dekuper/protocol";
import type { Address } from "viem";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { RunEraser } from "../../src/leases/eraser.ts";
import {
  type ConsumerLease,
  cachedInputsPinOf,
  resultPinPrefix,
  savedPinPrefixOfKind,
  uploadPinOf,
  volumePinPrefix,
} from "../../src/storage/chunks/pins.ts";
import { Database } from "../../src/storage/journal/database.ts";
import { DeletionJournal } from "../../src/storage/journal/deletions.ts";
import { LeaseJournal, type LeaseRecord } from "../../src/storage/journal/leases.ts";
import { createLogStore } from "../../src/storage/logs/log-store.ts";
import { VolumeStore, volumeTables } from "../../src/storage/volumes/volume-store.ts";
import { closeAfter } from "../close-after.ts";
import { aPart } from "../peers/network.ts";
import { address, aLease, aResult, bytes32 } from "../storage/journal/builders.ts";
import { aStore } from "../stores.ts";

const { consumer: OWNER } = aLease();
const [INPUTS, CACHE, VOLUME] = [bytes32(0xa1), bytes32(0xa2), bytes32(0xa3)];
const keyOf = (round: number) => ({ seed: bytes32(0x50 + round), salt: bytes32(1), spec: bytes32(round) });

async function aNode(t: TestContext) {
  const [dir, secret] = [scratchFolder(), new Uint8Array(32)];
  const clock = {
    at: Date.now(),
    now: () => clock.at,
    sleep: async (ms: number) => {
      clock.at += ms;
    },
  };
  const db = closeAfter(t, new Database(dir));
  const journal = new LeaseJournal(db, secret, clock.now);
  const logs = closeAfter(t, createLogStore({ dir, secret }));
  const volumes = new VolumeStore(closeAfter(t, new Database(dir, volumeTables)));
  const blobs = await aStore(t);
  const forgotten: Address[] = [];
  const eraser = new RunEraser({
    ...{ journal, blobs, logs, volumes, clock },
    deletions: new DeletionJournal(db, secret, clock.now),
    downloads: { forgetPrivate: async (consumer) => void forgotten.push(consumer) },
    removePods: async () => undefined,
    hurry: () => undefined,
  });
  const texts = new Set<string>();
  const put = async (pin: string, text: string): Promise<void> => {
    await blobs.put(pin, aPart(text).name, Buffer.from(text));
    texts.add(text);
  };
  /** Gives a run a spec, an output, a result and a log. */
  const save = async (run: ConsumerLease, name: string, round = run.job ?? 1): Promise<void> => {
    await put(savedPinPrefixOfKind(run, "spec") + keyOf(round).spec, `${name}-spec`);
    await put(savedPinPrefixOfKind(run, "output") + bytes32(0x70), `${name}-output`);
    await put(`${resultPinPrefix(run, round)}logs`, `${name}-result`);
    await logs.append({ ...run, rank: 0 }, Buffer.from(`${name} has run`));
    journal.recordResult(run, aResult());
  };
  const begin = (number: number, remoteInputs?: RemoteInput[]): LeaseRecord => {
    const { envelope, ...terms } = aLease({ taskId: bytes32(number) });
    const lease = journal.prepare({ ...terms, envelope: { ...envelope, remoteInputs } });
    journal.recordKey(lease, keyOf(1));
    return journal.find(lease) as LeaseRecord;
  };
  const follow = (lease: LeaseRecord, job?: number): void =>
    journal.recordRound(
      journal.find(lease) as LeaseRecord,
      { number: 2, specDigest: bytes32(9), firstAttempt: 2, setup: 1, extendedBefore: 0 },
      { envelope: lease.envelope, key: keyOf(2), job },
      1,
    );
  return {
    ...{ db, journal, logs, volumes, eraser, forgotten, put, save, begin, follow },
    delete: async ({ taskId, index }: LeaseRecord, round?: number, consumer = OWNER) =>
      (await eraser.delete({ runs: [{ taskId, index, round }] }, { consumer, signal: t.signal })).pending,
    chunks: async () => {
      const lacking = await blobs.lacks([...texts].map((text) => aPart(text).name));
      return [...texts].filter((text) => !lacking.includes(aPart(text).name)).join(" ");
    },
    filesWith: (bytes: string | Uint8Array) =>
      readdirSync(dir).filter((name) => readFileSync(join(dir, name)).includes(Buffer.from(bytes))),
  };
}

describe("the deletion of a run", () => {
  it("leaves no chunk, log, setting or key in the node's files", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    await node.put(uploadPinOf(lease), "upload");
    await node.save(lease, "own");
    node.journal.recordNote(lease, "the-encrypted-note");
    const key = String(node.db.get("SELECT sealed_key FROM leases")?.sealed_key);
    node.journal.close(lease);
    const traces = [key, "the-encrypted-note", lease.envelope.image, `${lease.taskId} 0 0`];
    for (const trace of traces) assert.notDeepEqual(node.filesWith(trace), [], trace);

    assert.deepEqual(await node.delete(lease), []);
    assert.equal(await node.chunks(), "");
    for (const trace of traces) assert.deepEqual(node.filesWith(trace), [], trace);
    assert.deepEqual(node.journal.find(lease)?.result, aResult());
    assert.equal(node.journal.unfetchedResults().count, 0);
    assert.deepEqual(await node.delete(lease), []);
  });

  it("leaves a job's place on its lease, which only its consumer can list", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    node.journal.recordResult(lease, aResult(), { keepsUntil: 80, heldAt: 50 });
    node.follow(lease, 2);
    await node.delete(lease, 1);
    const deletions = new DeletionJournal(node.db, new Uint8Array(32), Date.now);
    assert.deepEqual(deletions.jobsOf(lease, OWNER), { handOvers: [50], deleted: [1] });
    assert.deepEqual(deletions.jobsOf(lease, address(4)), { handOvers: [], deleted: [] });
  });

  it("ignores another account, and answers it as for an unknown lease", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    await node.save(lease, "own");
    node.journal.close(lease);
    assert.deepEqual(await node.delete(lease, undefined, address(4)), []);
    await node.eraser.tidy();
    assert.equal(await node.chunks(), "own-spec own-output own-result");
  });

  it("waits for a run's pods to go, and then needs no second request", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    await node.save(lease, "own");
    assert.deepEqual(await node.delete(lease), [0]);
    assert.equal(await node.chunks(), "own-spec own-output own-result");
    node.journal.close(lease);
    await node.eraser.tidy();
    assert.equal(await node.chunks(), "");
  });

  it("keeps the inputs that another run has, and named volumes, but no cache", async (t) => {
    const node = await aNode(t);
    const [first, twin, edited] = [node.begin(2), node.begin(3), node.begin(4)];
    const entry = { consumer: OWNER, taskId: first.taskId, label: "0x", bytes: 99, savedAt: 1 } as const;
    for (const id of [INPUTS, CACHE]) node.volumes.save({ ...entry, id, keptUntil: 2 ** 40 });
    for (const [lease, root, files] of [
      [first, 1, ["code", "patients"]],
      [twin, 1, ["code", "patients"]],
      [edited, 2, ["code"]],
    ] as const) {
      const pin = cachedInputsPinOf(OWNER, INPUTS, bytes32(root));
      for (const file of files) await node.put(pin, file);
      node.journal.recordInputsPin(lease, pin);
      node.journal.close(lease);
    }
    for (const [id, name] of [
      [CACHE, "cache"],
      [VOLUME, "volume"],
    ] as const) {
      await node.put(volumePinPrefix({ consumer: OWNER, id, isNamed: id === VOLUME }) + bytes32(1), name);
      node.journal.recordVolume(first, id, bytes32(1));
    }

    await node.delete(first);
    assert.equal(await node.chunks(), "code patients volume");
    assert.equal(node.volumes.find(OWNER, CACHE), undefined);
    await node.delete(twin);
    assert.equal(await node.chunks(), "code volume");
    assert.equal(node.volumes.find(OWNER, INPUTS)?.bytes, "code".length);
    await node.delete(edited);
    assert.equal(await node.chunks(), "volume");
    assert.equal(node.volumes.find(OWNER, INPUTS), undefined);
  });

  it("drops the inputs that an earlier release has cached by the day", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    await node.put(`${volumePinPrefix({ consumer: OWNER, id: INPUTS, isNamed: false })}day-20000`, "old");
    node.db.run("UPDATE leases SET terms = json_remove(terms, '$.protocol')");
    node.journal.close(lease);
    await node.delete(lease);
    assert.equal(await node.chunks(), "");
  });

  it("drops private downloads with the last run that names them, and no public ones", async (t) => {
    const node = await aNode(t);
    const secret = { from: `hf://lab/private@${"a".repeat(40)}`, to: "data", privateBytes: 1 };
    const open = { from: `hf://lab/public@${"a".repeat(40)}`, to: "data" };
    for (const [at, lease] of [open, secret, secret].map((one, at) => node.begin(2 + at, [one])).entries()) {
      node.journal.close(lease);
      await node.delete(lease);
      assert.deepEqual(node.forgotten, at === 2 ? [OWNER] : []);
    }
  });

  it("takes one job off a lease that goes on, and still lists its result for the chain", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    await node.put(uploadPinOf(lease), "upload");
    await node.save(lease, "first");
    node.follow(lease, 2);
    await node.save({ ...lease, job: 2 }, "second");

    assert.deepEqual(await node.delete(lease), []);
    assert.equal(await node.chunks(), "upload second-spec second-output second-result");
    assert.equal(await node.logs.size({ ...lease, rank: 0 }), undefined);
    assert.notEqual(await node.logs.size({ ...lease, job: 2, rank: 0 }), undefined);
    const newest = node.journal.find(lease) as LeaseRecord;
    assert.deepEqual([newest.key, node.journal.resultsOf(newest).length], [keyOf(2), 2]);
    node.journal.close(lease);
    await node.delete(lease, 2);
    assert.equal(await node.chunks(), "");
  });

  it("leaves a kept machine's files and log to its later run", async (t) => {
    const node = await aNode(t);
    const lease = node.begin(2);
    await node.save(lease, "first");
    node.follow(lease);
    await node.save(lease, "second", 2);
    node.journal.close(lease);

    await node.delete(lease, 1);
    assert.equal(await node.chunks(), "first-output second-spec second-output second-result");
    assert.notEqual(await node.logs.size({ ...lease, rank: 0 }), undefined);
    await node.delete(lease);
    assert.equal(await node.chunks(), "");
  });
});
