import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import {
  channels,
  DekuperError,
  encodeAnswer,
  MAX_HEADER_BYTES,
  type Usage,
  type WorkerStats,
  withStats,
} from "@dekuper/protocol";
import { UsageMeter } from "../../../src/leases/progress/usage-meter.ts";
import { LeaseJournal, type LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { aLease, aRun } from "../../storage/journal/builders.ts";
import { openDatabase } from "../../storage/journal/crash.ts";

const START = 1_800_000_000;
const statsOf = (loadPercent: number, memoryBytes = 2 ** 30): WorkerStats => ({
  at: 0,
  memoryBytes,
  gpus: [{ name: "NVIDIA H100", loadPercent, memoryBytes, memoryLimitBytes: 80 * 2 ** 30 }],
});

function aRunningLease(t: TestContext) {
  const clock = { seconds: START, now: () => clock.seconds * 1000 };
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), clock.now);
  const lease = journal.prepare(aLease());
  const stats = t.mock.fn(async () => statsOf(90));
  const start = () =>
    new UsageMeter({ driver: { stats }, journal, clock, log: { warn: () => assert.fail() } });
  const record = () => journal.find(lease) as LeaseRecord;
  const pass = async (meter: UsageMeter, seconds: number): Promise<void> => {
    for (const end = clock.seconds + seconds; clock.seconds < end; clock.seconds++) {
      meter.consider(record(), 0, t.signal);
      await meter.settled();
    }
  };
  return { journal, record, stats, start, pass };
}

describe("the usage of a lease", () => {
  it("is sampled often at first and then each minute, and outlasts the daemon and the pods", async (t) => {
    const { journal, record, stats, start, pass } = aRunningLease(t);
    const first = start();
    await pass(first, 60);
    assert.deepEqual(first.of(record()).samples[0], [START + 5, 1, 90, 1024, 1024]);
    assert.equal(stats.mock.callCount(), 7);
    await pass(first, 1_200);
    const second = start();
    const lost = first.of(record()).samples.length - second.of(record()).samples.length;
    assert.ok(lost <= 5, `a crash has lost ${lost} samples`);
    stats.mock.resetCalls();
    await pass(second, 600);
    assert.equal(stats.mock.callCount(), 10);
    journal.recordRun(record(), aRun);
    await pass(second, 120);
    assert.equal(stats.mock.callCount(), 10);
    assert.deepEqual(start().of(record()), second.of(record()));
    assert.deepEqual(record().usage?.gpu, { name: "NVIDIA H100", memoryMiB: 81_920 });
  });

  it("has a gap while the pod does not answer, and begins anew with the next run on a kept machine", async (t) => {
    const { record, stats, start, pass } = aRunningLease(t);
    const meter = start();
    stats.mock.mockImplementationOnce(() =>
      Promise.reject(new DekuperError("CLUSTER_UNREACHABLE", "The pod is gone.")),
    );
    await pass(meter, 15);
    assert.equal(meter.of(record()).samples.length, 1);
    assert.deepEqual(meter.of({ ...record(), round: { number: 2 } as never }), { samples: [] });
  });

  it("fits into one answer after 30 days, with its peak, its mean, and its newest minutes", () => {
    const minutes = 30 * 24 * 60;
    let usage: Usage | undefined;
    for (let minute = 0; minute < minutes; minute++)
      usage = withStats(
        usage,
        statsOf(minute < minutes / 2 ? 99 : 33, minute === 777 ? 2 ** 53 - 1 : 2 ** 49),
        START + 60 * minute,
      );
    const { samples } = channels.usage.answer.parse(usage);
    assert.ok(encodeAnswer("usage", usage as Usage).length < MAX_HEADER_BYTES);
    assert.equal(samples.filter(([, , , gpuMiB]) => gpuMiB === 2 ** 30).length, 1);
    assert.equal(
      Math.round(samples.reduce((sum, [, seconds, load]) => sum + seconds * (load ?? 0), 0) / (60 * minutes)),
      66,
    );
    assert.ok(samples.every(([, seconds]) => seconds < 6 * 3600));
    assert.ok(samples.slice(-30).every(([, seconds]) => seconds === 60));
  });
});
