import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LeaseJournal } from "../../src/journal/leases.ts";
import { WorkerSessions } from "../../src/lease/sessions.ts";
import { address, aLease, bytes32 } from "../journal/builders.ts";
import { openDatabase } from "../journal/crash.ts";

describe("a shell between two attempts", () => {
  it("gets the cluster's answer if it comes back, and has to wait if it is new", async (t) => {
    const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
    const { taskId, index } = journal.prepare(aLease());
    const lease = { taskId, index };
    journal.recordHire(lease, 1);
    journal.recordKey(lease, { seed: bytes32(1), salt: bytes32(2), spec: bytes32(3) });
    journal.recordStart(lease, 2);
    journal.recordRestart(lease, 3, "worker-lost");
    const refuse = () => Promise.reject(new Error("its pod was replaced"));
    const sessions = new WorkerSessions(
      { join: refuse, stats: refuse },
      { find: () => journal.find(lease) ?? assert.fail() },
    );
    const shell = (isAgain: boolean) =>
      sessions.shell(
        { ...lease, rank: 0, command: [], session: bytes32(4), isAgain },
        { consumer: address(3), signal: t.signal },
      );
    await assert.rejects(shell(true), /its pod was replaced/);
    await assert.rejects(shell(false), /has not started yet/);
  });
});
