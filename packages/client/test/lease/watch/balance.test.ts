import { deepEqual, equal, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { shortfallOf } from "@dekuper/client";
import type { Hex } from "viem";
import { type Commitment, commitmentsAfterStopping, shortfallOfRunning } from "../../../src/chain/balance.ts";
import type { Market } from "../../../src/chain/market.ts";
import { costSoFarOf } from "../../../src/chain/runs.ts";
import { BalanceWatch } from "../../../src/lease/watch/balance-watch.ts";
import { address } from "../../builders.ts";

const HOUR = 3_600;
/** One base unit a second. */
const RATE = 3_600n;
const id = (digit: number): Hex => `0x${`${digit}`.repeat(64)}`;
const run = { ratePerHour: RATE, duration: 10 * HOUR, prepaid: HOUR };
const lease = (digit: number, change: Partial<Commitment> = {}): Commitment => ({
  ...{ ...run, taskId: id(digit), index: 0, funded: HOUR },
  ...change,
});
const hours = (count: number) => BigInt(count * HOUR);

describe("the balance of a run", () => {
  it("is enough if it pays for the whole order, to the base unit", () => {
    equal(shortfallOf({ free: hours(10), leases: [] }, run), undefined);
    deepEqual(shortfallOf({ free: hours(10) - 1n, leases: [] }, run), {
      lastsSeconds: 10 * HOUR - 1,
      missing: 1n,
      othersPerHour: 0n,
    });
  });

  it("is shared with other runs, which need only what is not locked yet", () => {
    deepEqual(shortfallOf({ free: hours(11), leases: [lease(1)] }, run), {
      lastsSeconds: 6 * HOUR,
      missing: hours(8),
      othersPerHour: RATE,
    });
  });

  it("counts another run only until that ends, and until this one does", () => {
    const short = lease(1, { duration: 2 * HOUR });
    equal(shortfallOf({ free: hours(9), leases: [short] }, run)?.lastsSeconds, 8 * HOUR);
    equal(shortfallOf({ free: hours(19), leases: [lease(1, { duration: 500 * HOUR })] }, run), undefined);
  });

  it("is enough for an order that is prepaid as a whole, whatever else runs", () => {
    const hungry = lease(1, { ratePerHour: 1_000n * RATE, funded: 0 });
    equal(shortfallOf({ free: 600n, leases: [hungry] }, { ...run, duration: 600, prepaid: 600 }), undefined);
  });

  it("gets back what a replaced run has locked", () => {
    deepEqual(commitmentsAfterStopping({ free: 5n, leases: [lease(1), lease(2)] }, [lease(1)]), {
      free: hours(1) + 5n,
      leases: [lease(2)],
    });
  });

  it("counts a running run's own leases once", () => {
    const leases = [lease(1), lease(1, { index: 1 })];
    equal(shortfallOfRunning({ free: hours(18), leases }, leases), undefined);
    equal(shortfallOfRunning({ free: hours(4), leases }, leases)?.lastsSeconds, 3 * HOUR);
  });
});

describe("the follower of a run", () => {
  const own = { taskId: id(1), index: 0, node: address(1) };
  /** Each run is paid for half an hour. */
  const warningWith = (free: bigint, others: number) => {
    const running = Array.from({ length: others + 1 }, (_, at) => ({
      order: { prepaid: HOUR },
      leases: [{ taskId: id(at + 1), index: 0, ratePerHour: RATE, state: "running" }],
    }));
    const market = {
      head: async () => ({ timestamp: 0n }),
      task: async () => ({ consumer: address(2), prepaid: HOUR }),
      lease: async () => ({ ratePerHour: RATE, fundedUntil: HOUR / 2, endsAt: 10 * HOUR }),
      funds: async () => ({ free }),
      runs: async () => running,
    };
    return new BalanceWatch(market as unknown as Market).look({ leases: [own] });
  };

  it("warns an hour before the node stops the command, which is ten minutes before the money ends", async () => {
    equal(await warningWith(hours(1), 0), undefined);
    match((await warningWith(2_400n, 0)) ?? "", /^Your balance lasts for 1h 10m\./);
  });

  it("warns earlier if other runs use up the balance", async () => {
    match((await warningWith(hours(1), 2)) ?? "", /^Your balance lasts for 50m\./);
  });
});

it("the cost so far counts the first minute, and what a lost provider may still claim", () => {
  const leases = [
    { state: "running", ratePerHour: 3600n, paid: 0n, fundedUntil: 400 },
    { state: "stopped", paid: 1000n, locked: 2000n },
  ];
  deepEqual(
    [102, 200, 900].map((now) => costSoFarOf({ orderedAt: 100, leases } as never, now)),
    [3060n, 3100n, 3300n],
  );
});
