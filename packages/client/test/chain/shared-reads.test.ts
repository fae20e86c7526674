import { equal, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import type { Market } from "../../src/chain/market.ts";
import { SHARED_READ_TTL_MS, withSharedReads } from "../../src/chain/shared-reads.ts";

describe("the reads of one decision", () => {
  function aMarket() {
    const chain = { now: 0, reads: 0n, isAway: false };
    const funds = async () => {
      if (chain.isAway) throw new Error("away");
      return { free: ++chain.reads };
    };
    const market = withSharedReads({ funds } as object as Market, { now: () => chain.now });
    return { chain, free: async (account: `0x${string}`) => (await market.funds(account)).free };
  }

  it("share an answer about the same account for a moment, so that a long question shows no old balance", async () => {
    const { chain, free } = aMarket();
    equal((await Promise.all([free("0x1"), free("0x1"), free("0x2")])).join(), "1,1,2");
    chain.now = SHARED_READ_TTL_MS - 1;
    equal(await free("0x1"), 1n);
    chain.now = SHARED_READ_TTL_MS;
    equal(await free("0x1"), 3n);
  });

  it("ask again a moment after a failure", async () => {
    const { chain, free } = aMarket();
    chain.isAway = true;
    await rejects(free("0x1"), /away/);
    Object.assign(chain, { isAway: false, now: SHARED_READ_TTL_MS });
    equal(await free("0x1"), 1n);
  });
});
