import { worth } from "@dekuper/protocol";
import { expect } from "chai";
import { consumer, DAY, DOLLAR, HOUR, loadFixture } from "./chain.ts";
import { busyMarket, type Market, marketWithRun, RATE } from "./market.ts";

/** Leaves the consumer this many dollars. */
async function keepOnly(market: Market, dollars: number): Promise<void> {
  const free = await market.escrow.balanceOf(consumer);
  await market.escrow.connect(consumer).withdraw(consumer, free - BigInt(dollars) * DOLLAR);
}

/* Each node costs a dollar a second, and an hour is prepaid. */
describe("When the consumer's money runs short", () => {
  it("a claim prepays as many seconds as the free balance pays for", async () => {
    const { market, run } = await marketWithRun();
    await keepOnly(market, 500);
    await run.claim({ at: 1000 });
    expect(await run.lease()).to.include({ paidUntil: 1000, fundedUntil: 4100, endsAt: 4 * HOUR });
    expect(await market.dollars()).to.deep.equal({ consumer: 0, prepaid: 3100, owner: 990, fees: 10 });
    await run.claim({ at: 2000 });
    expect(await run.lease()).to.include({ paidUntil: 2000, fundedUntil: 4100, endsAt: 4 * HOUR });
  });

  it("a claim takes no more than the free balance, at rates that no second divides", async () => {
    const ratePerHour = 3_599_999_999n;
    const { market, run } = await marketWithRun({ ratePerHour });
    await keepOnly(market, 500);
    await run.claim({ at: 1000 });
    const { fundedUntil } = await run.lease();
    expect(fundedUntil).to.equal(4100);
    const [from, until] = [run.startedAt + 1000, run.startedAt + fundedUntil];
    expect(await market.escrow.balanceOf(market.tasks)).to.equal(worth(ratePerHour, from, until));
  });

  it("a claim prepays in full if the free balance is just enough", async () => {
    // At this rate, so many seconds cost a whole amount and a tiny part of a base unit, which no account pays.
    const [ratePerHour, seconds] = [15_999_983n, 2447];
    const { market, run } = await marketWithRun({ ratePerHour });
    const free = await market.escrow.balanceOf(consumer);
    const needed = worth(ratePerHour, run.startedAt + HOUR, run.startedAt + HOUR + seconds);
    await market.escrow.connect(consumer).withdraw(consumer, free - needed);
    await run.claim({ at: seconds });
    expect((await run.lease()).fundedUntil).to.equal(HOUR + seconds);
    expect(await market.escrow.balanceOf(consumer)).to.equal(0);
  });

  it("the node is paid up to the last funded second, and not for the time after it", async () => {
    const { market, run } = await marketWithRun();
    await keepOnly(market, 0);
    await run.complete({ at: 2 * HOUR });
    expect(await market.dollars()).to.deep.equal({ consumer: 0, prepaid: 0, owner: 3564, fees: 36 });
  });

  it("the lease goes on after a deposit within a day, and the time without money stays unpaid", async () => {
    const { market, run } = await marketWithRun({ order: { duration: 10 * DAY } });
    await keepOnly(market, 0);
    await market.fund(consumer, 5000n * DOLLAR);
    await run.claim({ at: HOUR + DAY });
    expect(await run.lease()).to.include({ paidUntil: HOUR + DAY, fundedUntil: 2 * HOUR + DAY });
    expect(await market.dollars()).to.deep.equal({ consumer: 1400, prepaid: 3600, owner: 3564, fees: 36 });
  });

  it("the lease is over after a day without money, and draws nothing from a later deposit", async () => {
    const { market, run } = await marketWithRun({ order: { duration: 10 * DAY } });
    await keepOnly(market, 0);
    await market.fund(consumer, 5000n * DOLLAR);
    await run.claim({ at: HOUR + DAY + 1 });
    await run.claim({ at: HOUR + DAY + 2 });
    expect((await run.lease()).endsAt).to.equal(HOUR);
    expect(await market.dollars()).to.deep.equal({ consumer: 5000, prepaid: 0, owner: 3564, fees: 36 });
  });

  it("the lease is over when a claim finds neither prepaid time nor free balance", async () => {
    const { market, run } = await marketWithRun();
    await keepOnly(market, 0);
    await run.claim({ at: HOUR });
    expect((await run.lease()).endsAt).to.equal(HOUR);
    await market.fund(consumer, 5000n * DOLLAR);
    await run.claim({ at: HOUR + 100 });
    expect(await market.dollars()).to.deep.equal({ consumer: 5000, prepaid: 0, owner: 3564, fees: 36 });
  });

  it("an order without enough free balance fails as a whole", async () => {
    const market = await loadFixture(busyMarket);
    await keepOnly(market, 3599);
    await expect(market.hire())
      .to.be.revertedWithCustomError(market.escrow, "InsufficientBalance")
      .withArgs(consumer, 3599n * DOLLAR, RATE);
    await market.fund(consumer, DOLLAR);
    await market.hire();
  });

  it("a node that works for nothing needs no balance", async () => {
    const { market, run } = await marketWithRun({ ratePerHour: 0n });
    await keepOnly(market, 0);
    await run.claim({ at: 2 * HOUR });
    expect((await run.lease()).fundedUntil).to.equal(3 * HOUR);
    expect(await market.dollars()).to.deep.equal({ consumer: 0, prepaid: 0, owner: 0, fees: 0 });
  });
});
