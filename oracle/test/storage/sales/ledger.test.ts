import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { envelopeOf, taskRegistryAbi } from "@dekuper/protocol";
import {
  encodeAbiParameters,
  encodeEventTopics,
  type Log,
  parseAbiParameters,
  zeroAddress,
  zeroHash,
} from "viem";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { Database } from "../../../src/storage/journal/database.ts";
import type { LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { Ledger } from "../../../src/storage/sales/ledger.ts";
import { readEarnings, readRequests } from "../../../src/storage/sales/reports.ts";
import { salesTables } from "../../../src/storage/sales/tables.ts";
import { closeAfter } from "../../close-after.ts";
import { aTaskSpec } from "../../task-spec.ts";

const MIDNIGHT = Date.parse("2026-02-01T00:00:00Z") / 1000;
const always = { from: 0, until: 2 * MIDNIGHT };
const task = (gpus: number) => envelopeOf(aTaskSpec({ workers: 2 }, { gpus }));

function open(t: TestContext) {
  const [dir, clock, errors] = [scratchFolder(), { now: MIDNIGHT * 1000 }, [] as unknown[]];
  const db = closeAfter(t, new Database(dir, salesTables));
  const record = { consumer: "0xabc", envelope: task(2), pools: ["H100/81559/"] } as unknown as LeaseRecord;
  const ledger = new Ledger({
    db,
    journal: { find: () => record },
    now: () => clock.now,
    onError: (error) => errors.push(error),
  });
  return { dir, db, ledger, clock, errors };
}

function payment(from: number, until: number, amount: bigint, fee: bigint): Log {
  const args = { taskId: zeroHash, node: zeroAddress, payee: zeroAddress };
  const data = encodeAbiParameters(parseAbiParameters("uint, uint, uint, uint, uint"), [
    0n,
    BigInt(from),
    BigInt(until),
    amount,
    fee,
  ]);
  return { topics: encodeEventTopics({ abi: taskRegistryAbi, eventName: "LeasePaid", args }), data } as Log;
}

describe("a node's ledger", () => {
  it("splits a payment at midnight to the last unit, and counts it once after a reorg", (t) => {
    const { dir, ledger } = open(t);
    ledger.paid([payment(MIDNIGHT - 100, MIDNIGHT + 150, 900n, 9n)]);
    ledger.paid([payment(MIDNIGHT - 100, MIDNIGHT + 200, 1_000n, 10n)]);
    const second = {
      day: "2026-02-01",
      model: "H100",
      consumer: "0xabc",
      gpuSeconds: 800,
      earned: 660n,
      fee: 7n,
    };
    assert.deepEqual(readEarnings(dir, always), [
      { ...second, day: "2026-01-31", gpuSeconds: 400, earned: 330n, fee: 3n },
      second,
    ]);
    assert.deepEqual(readEarnings(dir, { ...always, from: MIDNIGHT }), [second]);
    assert.deepEqual(readEarnings(scratchFolder(), always), []);
  });

  it("counts repeated questions about a task as one request, with its last outcome", (t) => {
    const { dir, ledger, clock } = open(t);
    for (const refused of [{ reason: "busy" }, { reason: "busy" }, undefined])
      ledger.answered(task(1), refused);
    ledger.hired(task(1));
    ledger.answered(task(1), undefined);
    clock.now += 601_000;
    ledger.answered(task(1), undefined);
    ledger.answered(task(2), { reason: "gpu-model", needs: "A100 80GB+", has: "A100 42GB" });
    ledger.answered(task(3), { reason: "gpu-model", needs: "24GB+", has: "T4 16GB" });
    ledger.answered(task(4), { reason: "gpu-model", needs: "A100 80GB+", has: "T4 16GB" });
    const counts = readRequests(dir, always).map(({ outcome, count }) => `${count} ${outcome}`);
    assert.deepEqual(counts, ["2 gpu-memory", "2 offered", "1 gpu-model", "1 taken"]);
  });

  it("reports that it cannot write, and does not throw", (t) => {
    const { db, ledger, errors } = open(t);
    db.close();
    ledger.paid([payment(1, 2, 1n, 0n)]);
    ledger.hired(task(1));
    assert.equal(errors.length, 2);
  });
});
