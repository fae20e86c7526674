import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { encodeSpec, envelopeOf, specDigest, TaskKey, type TaskSpec } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import { MachineHolds } from "../../src/leases/machine-holds.ts";
import { RunService } from "../../src/leases/runs.ts";
import { TaskDataStore } from "../../src/leases/task-data.ts";
import { LeaseJournal } from "../../src/storage/journal/leases.ts";
import { address, aLease, aResult, bytes32 } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aStore } from "../stores.ts";
import { aGroup, aTaskSpec } from "../task-spec.ts";

const TASK = bytes32(2);
const seed = new Uint8Array(32).fill(7);
const lease = { taskId: TASK, index: 0 };

/** A consumer has had `announced` prepared, and has sent the sealed `spec`. */
async function start(t: TestContext, spec: TaskSpec = aTaskSpec(), announced: TaskSpec = spec) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const order = { ...aLease().order, specDigest: specDigest(spec) };
  journal.prepare({ ...aLease(), order, envelope: envelopeOf(announced) });
  const sealed = await new TaskKey(seed, spec.salt).seal(encodeSpec(spec));
  const blobs = await aStore(t);
  await blobs.put("given/all", sealed.name, sealed.bytes);
  const taskData = new TaskDataStore(blobs);
  const cluster: { seen?: LeaseObservation } = {};
  const hurry = t.mock.fn();
  const runs = new RunService({
    reader: { now: () => 1_000 },
    extensions: { sign: async () => ({ refused: { reason: "not-ready" } }) },
    journal,
    taskData,
    logs: { lastWrite: async () => 7 },
    blobs,
    termsOf: () => undefined,
    seen: () => cluster.seen,
    linksOf: () => [],
    hurry,
    holds: new MachineHolds({ now: () => 0 }),
  });
  const caller = { consumer: address(3), signal: t.signal };
  const request = { ...lease, key: bytesToHex(seed), salt: spec.salt, spec: sealed.name };
  return { journal, runs, caller, request, cluster, hurry };
}

describe("a consumer who hands over the task's key", () => {
  it("gets an answer when the key is on disk, even if the request is repeated", async (t) => {
    const { journal, runs, caller, request, hurry } = await start(t);
    for (let tries = 0; tries < 2; tries++)
      assert.equal((await runs.start(request, caller)).phase, "waiting");
    assert.equal(journal.find(lease)?.key?.seed, request.key);
    assert.equal(hurry.mock.callCount(), 2);
  });

  it("gets its note back after the end, and hears when the result goes", async (t) => {
    const { journal, runs, caller, request } = await start(t);
    await runs.start({ ...request, note: "bm90ZQ==" }, caller);
    assert.equal((await runs.status(lease, caller)).deletesAt, undefined);
    journal.recordResult(lease, aResult());
    journal.close(lease);
    assert.deepEqual(await runs.note(lease, caller), { note: "bm90ZQ==" });
    await assert.rejects(runs.note(lease, { ...caller, consumer: address(4) }), { code: "NOT_FOUND" });
    const daysLeft = async () =>
      Math.round((((await runs.status(lease, caller)).deletesAt ?? 0) - Date.now() / 1000) / 86_400);
    assert.equal(await daysLeft(), 30);
    await runs.kept({ ...lease, checkpoint: aResult().statement.delivery }, caller);
    assert.equal(await daysLeft(), 1);
    assert.equal((await runs.status(lease, caller)).isFetched, true);
  });

  it("is told which data is missing, and can send it again", async (t) => {
    const { journal, runs, caller, request } = await start(t);
    await assert.rejects(runs.start({ ...request, inputs: bytes32(9) }, caller), { code: "BLOB_NOT_FOUND" });
    assert.equal(journal.find(lease)?.key, undefined);
  });

  it("is told if the output to restore is missing", async (t) => {
    const { runs, caller, request } = await start(t);
    await assert.rejects(runs.start({ ...request, output: bytes32(9) }, caller), { code: "BLOB_NOT_FOUND" });
  });

  it("has the names of its secrets stored with the key", async (t) => {
    const { journal, runs, caller, request } = await start(t);
    await runs.start({ ...request, secrets: ["HF_TOKEN"] }, caller);
    assert.deepEqual(journal.find(lease)?.key?.masked, ["HF_TOKEN"]);
  });

  it("can read its spec afterwards", async (t) => {
    const { runs, caller, request } = await start(t);
    await runs.start(request, caller);
    assert.deepEqual(await runs.spec(lease, caller), { digests: [request.spec] });
  });

  it("is told that a key opens nothing", async (t) => {
    const { runs, caller, request } = await start(t);
    await assert.rejects(runs.start({ ...request, key: bytes32(8) }, caller), { code: "BLOB_CORRUPT" });
  });

  it("loses the node if the task is not the prepared one", async (t) => {
    const { runs, caller, request } = await start(t, aTaskSpec({ duration: 9_999 }), aTaskSpec());
    const { phase, left } = await runs.start(request, caller);
    assert.deepEqual([phase, left], ["over", { reason: "spec-differs", has: "duration" }]);
  });

  it("loses the node if the task has a field that the prepared one lacks", async (t) => {
    const { runs, caller, request } = await start(t, aTaskSpec({ network: ["*"] }), aTaskSpec());
    assert.deepEqual((await runs.start(request, caller)).left, { reason: "spec-differs", has: "network" });
  });
});

describe("a run's status", () => {
  it("goes through its phases", async (t) => {
    const { journal, runs, caller, request } = await start(t);
    const phase = async () => (await runs.status(lease, caller)).phase;
    journal.recordOrder(lease, 1);
    assert.equal(await phase(), "waiting");
    await runs.start(request, caller);
    assert.equal(await phase(), "starting");
    journal.recordStart(lease, 5);
    assert.equal(await phase(), "running");
    journal.recordResult(lease, aResult());
    assert.deepEqual((await runs.status(lease, caller)).result, aResult());
    assert.equal(await phase(), "over");
  });

  it("shows each worker, and how often the commands were started", async (t) => {
    const { journal, runs, caller, cluster } = await start(t, aTaskSpec({ workers: 4 }));
    const seen = async () => {
      const { attempt, workers, lastLogAt } = await runs.status(lease, caller);
      return { attempt, workers, lastLogAt };
    };
    const pending = ["pending", "pending", "pending", "pending"];
    assert.deepEqual(await seen(), { attempt: 0, workers: pending, lastLogAt: 7 });
    journal.recordStart(lease, 5);
    cluster.seen = {
      ...{ ...lease, namespace: "dkp", stage: "pending", attempt: 1 },
      terminating: false,
      workers: [
        { rank: 0, state: "running" },
        { rank: 1, state: "lost" },
        { rank: 2, state: "ended", exitCode: 1 },
        { rank: 3, state: "ended", exitCode: 143 },
      ],
    };
    const workers = ["running", "lost", "failed", "ended"];
    assert.deepEqual(await seen(), { attempt: 1, workers, lastLogAt: 7 });
  });

  it("is hidden from other consumers", async (t) => {
    const { runs, caller, request } = await start(t);
    const other = { ...caller, consumer: address(9) };
    for (const asked of [runs.status(lease, other), runs.stop(lease, other), runs.start(request, other)])
      await assert.rejects(asked, { code: "NOT_FOUND" });
  });
});

describe("a consumer who names the other seats of a replica's group", () => {
  const member = (site: number) => ({ site, node: address(0x10), taskId: bytes32(0x20 + site), index: 0 });
  const replica = aTaskSpec({ group: aGroup(1) });

  it("replaces the list, which a start without one keeps", async (t) => {
    const { journal, runs, caller, request } = await start(t, replica);
    await runs.members({ ...lease, members: [2, 1, 0].map(member) }, caller);
    await runs.start(request, caller);
    assert.deepEqual(journal.find(lease)?.members, [0, 2].map(member));
    await runs.start({ ...request, members: [member(0)] }, caller);
    assert.deepEqual(journal.find(lease)?.members, [member(0)]);
  });

  it("is refused for a wrong seat, another consumer's lease, and a task without roles", async (t) => {
    const { runs, caller } = await start(t, replica);
    for (const seats of [[3], [0, 0]])
      await assert.rejects(runs.members({ ...lease, members: seats.map(member) }, caller), {
        code: "MESSAGE_INVALID",
      });
    const request = { ...lease, members: [member(0)] };
    await assert.rejects(runs.members(request, { ...caller, consumer: address(4) }), { code: "NOT_FOUND" });
    await assert.rejects((await start(t)).runs.members(request, caller), { code: "WRONG_STATE" });
  });
});
