import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { RunService, type RunServiceDeps } from "../../src/leases/runs.ts";
import { WorkerSessions } from "../../src/leases/sessions.ts";
import { LeaseJournal } from "../../src/storage/journal/leases.ts";
import { address, aLease, aRun, bytes32 } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";

function aHiredLease(t: TestContext) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const { taskId, index } = journal.prepare(aLease());
  const lease = { taskId, index };
  journal.recordOrder(lease, 1);
  journal.recordKey(lease, { seed: bytes32(1), salt: bytes32(2), spec: bytes32(3) });
  return { journal, lease, runs: new RunService({ journal } as RunServiceDeps) };
}

describe("a shell between two attempts", () => {
  it("gets the cluster's answer if it comes back, and has to wait if it is new", async (t) => {
    const { journal, lease, runs } = aHiredLease(t);
    journal.recordStart(lease, 2);
    journal.recordRestart(lease, 3, "worker-lost");
    const refuse = () => Promise.reject(new Error("its pod was replaced"));
    const sessions = new WorkerSessions({ join: refuse, stats: refuse }, runs, { route: refuse });
    const shell = (isAgain: boolean) =>
      sessions.shell(
        { ...lease, rank: 0, command: [], session: bytes32(4), isAgain },
        { consumer: address(3), signal: t.signal },
      );
    await assert.rejects(shell(true), /its pod was replaced/);
    await assert.rejects(shell(false), /has not started yet/);
  });
});

describe("a direct way for ssh", () => {
  const unused = () => assert.fail();

  it("is given only to the lease's consumer, for one of its workers, while its command runs", async (t) => {
    const { journal, lease, runs } = aHiredLease(t);
    const asked: unknown[] = [];
    const admitSsh = async (key: object, rank: number) => {
      asked.push([key, rank]);
      return { address: "pod:1", certificate: "AAAA", token: "secret" };
    };
    const route = async (consumer: string, to: string) => {
      asked.push([consumer, to]);
      return { port: 4003, serverName: "ticket" };
    };
    const sessions = new WorkerSessions({ join: unused, stats: unused, admitSsh }, runs, { route });
    const ssh = (consumer = address(3), rank = 0) =>
      sessions.ssh({ ...lease, rank }, { consumer, signal: t.signal });
    await assert.rejects(ssh(), /has not started yet/);
    journal.recordStart(lease, 2);
    await assert.rejects(ssh(address(4)), /no lease .* of this consumer's/);
    await assert.rejects(ssh(address(3), 9), /no worker 9/);
    assert.deepEqual(await ssh(), { port: 4003, serverName: "ticket", certificate: "AAAA", token: "secret" });
    journal.recordRun(lease, aRun);
    await assert.rejects(ssh(), /The run has ended/);
    assert.deepEqual(asked, [
      [lease, 0],
      [address(3), "pod:1"],
    ]);
  });

  it("is refused if the cluster has none", async (t) => {
    const { journal, lease, runs } = aHiredLease(t);
    journal.recordStart(lease, 2);
    const sessions = new WorkerSessions({ join: unused, stats: unused }, runs, { route: unused });
    const caller = { consumer: address(3), signal: t.signal };
    await assert.rejects(sessions.ssh({ ...lease, rank: 0 }, caller), { code: "PORT_CLOSED" });
  });
});
