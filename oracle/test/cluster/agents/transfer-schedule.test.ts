import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  batchesOf,
  onlyWorker,
  type Transfer,
  TransferSchedule,
} from "../../../src/cluster/agents/transfer-schedule.ts";

interface Scenario {
  readonly workers: number;
  readonly chunks: number;
  readonly holderOf: (chunk: number) => number | undefined;
  /** In chunks per second, where every other link has 1. A source with 0 is broken. */
  readonly rateOf?: (source: Transfer["from"]) => number;
}

const TURN_SECONDS = 40;

/** Simulates links that their transfers share evenly. Time and traffic are relative to one copy over one link. */
function simulate({ workers, chunks, holderOf, rateOf = () => 1 }: Scenario) {
  const has = Array.from({ length: workers }, () => new Set<string>());
  const needed = Array.from({ length: chunks }, (_, at) => {
    const [name, holder] = [`0x${at}` as const, holderOf(at)];
    const holders = holder === undefined ? 0n : onlyWorker(holder);
    has[holder ?? -1]?.add(name);
    return { name, bytes: 2 ** 23, holders, needers: onlyWorker(workers) - 1n - holders };
  });
  const schedule = new TransferSchedule(batchesOf(needed), workers);
  const running = new Set<Transfer & { count: number; left: number }>();
  let [seconds, fromStore, failures] = [0, 0, 0];
  for (;;) {
    for (let next = schedule.next(); next !== undefined; next = schedule.next()) {
      const { from, to, names } = next;
      assert.ok(names.every((name) => !has[to]?.has(name) && (from === "store" || has[from]?.has(name))));
      const count = Math.min(names.length, Math.ceil(TURN_SECONDS * rateOf(from)));
      running.add({ ...next, count, left: count });
    }
    if (running.size === 0) break;
    const all = [...running];
    const speeds = all.map((one) => {
      const sharing = (end: "from" | "to") => all.filter((other) => other[end] === one[end]).length;
      return { one, speed: Math.min((rateOf(one.from) || 1) / sharing("from"), 1 / sharing("to")) };
    });
    const step = Math.min(...speeds.map(({ one, speed }) => one.left / speed));
    seconds += step;
    for (const { one, speed } of speeds) one.left -= step * speed;
    const done = all.find(({ left }) => left < 1e-9) ?? assert.fail();
    running.delete(done);
    for (const name of done.names.slice(0, done.count)) has[done.to]?.add(name);
    if (done.from === "store") fromStore += done.count;
    if (done.count === 0) failures++;
    schedule.finish(done, { rest: done.names.slice(done.count), isBroken: done.count === 0 });
  }
  assert.ok(has.every(({ size }) => size === chunks));
  return { time: seconds / chunks, store: fromStore / chunks, failures };
}

describe("the schedule of transfers", () => {
  for (const workers of [2, 8, 20])
    for (const [data, chunks, holderOf, copies] of [
      ["small shards", workers, (at: number) => at, 0],
      ["large shards", 80, (at: number) => at % workers, 0],
      ["one worker's checkpoint", 80, () => 0, 0],
      ["inputs", 80, () => undefined, 1],
    ] as const)
      it(`gives ${data} to ${workers} workers in about the time of one copy`, () => {
        const { time, store } = simulate({ workers, chunks, holderOf });
        assert.equal(store, copies);
        assert.ok(time <= 1.5, `${time}`);
      });

  const sharded = { workers: 8, chunks: 2048, holderOf: (at: number) => at % 8 };

  it("takes only a broken source's shard from the store", () => {
    const { store, failures } = simulate({ ...sharded, rateOf: (source) => Number(source !== 3) });
    assert.ok(store >= 1 / 8 && store < 1 / 4 && failures <= 2, `${store}, ${failures}`);
  });

  it("does not wait for a holder that is fifty times slower", () => {
    for (const holderOf of [sharded.holderOf, () => 3]) {
      const { time, store } = simulate({
        ...sharded,
        holderOf,
        rateOf: (source) => (source === 3 ? 0.02 : 1),
      });
      assert.ok(time < 2 && store <= 1, `${time}, ${store}`);
    }
  });

  it("takes at most one copy from the store if all workers are slow", () => {
    assert.ok(simulate({ ...sharded, rateOf: (source) => (source === "store" ? 1 : 0.5) }).store <= 1);
  });

  it("soon leaves everything to the store if the pods cannot reach each other", () => {
    const rateOf = (source: Transfer["from"]) => Number(source === "store");
    const { store, failures } = simulate({ workers: 64, chunks: 1, holderOf: () => 0, rateOf });
    assert.ok(store === 63 && failures <= 8, `${store}, ${failures}`);
  });

  it("reaches the batches beyond those that it considers at first", () => {
    const batch = { names: ["0x1" as const], bytes: 1, needers: 3n, holders: 0n };
    const schedule = new TransferSchedule(Array(600).fill(batch), 2);
    let count = 0;
    for (let next = schedule.next(); next !== undefined; next = schedule.next(), count++)
      schedule.finish(next, { rest: [] });
    assert.equal(count, 1200);
  });
});
