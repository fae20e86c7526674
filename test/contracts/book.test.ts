import { expect } from "chai";
import {
  consumer,
  DAY,
  DOLLAR,
  ethers,
  HOUR,
  loadFixture,
  NO_DIGEST,
  node,
  now,
  otherNode,
  owner,
  stranger,
} from "./chain.ts";
import { busyMarket, type Market, marketWithRun, RATE } from "./market.ts";
import { RESULT, type Run } from "./run.ts";

const [OVER, RUNNING, STOPPED] = [0n, 1n, 2n];

/** A lease's record, with times in seconds after the start and the pay in dollars. */
async function recordOf({ tasks }: Market, run: Run, index = 0) {
  const lease = (await tasks.run(run.taskId)).found.leases[index];
  if (lease === undefined) throw new Error(`There is no lease ${index}.`);
  const { stage, checkpoint, result } = lease;
  const [paidUntil, endsAt] = [lease.paidUntil, lease.endsAt].map((time) => Number(time) - run.startedAt);
  return { stage, checkpoint, result, paidUntil, endsAt, paid: Number(lease.paid / DOLLAR) };
}

describe("The state of the contracts", () => {
  it("has each consumer's runs with order and leases, in pages", async () => {
    const market = await loadFixture(busyMarket);
    const terms = [{ nodes: [node, otherNode] }, {}, {}].map((more) => ({
      ...more,
      order: { prepaid: 100 },
    }));
    const offers = [];
    for (const each of terms) {
      const offer = await market.offer(each);
      await market.send(offer);
      offers.push({ ...offer, startedAt: await now() });
    }
    const { found, time } = await market.tasks.runsOf(consumer, 0, 10);
    expect(time).to.equal(await now());
    expect(
      found.map((run) => [
        run.taskId,
        run.consumer,
        run.startedAt,
        [...run.order],
        run.leases.map((l) => [l.node, l.ratePerHour]),
      ]),
    ).to.deep.equal(
      offers.map(({ taskId, startedAt, order, nodes }) => [
        taskId,
        consumer.address,
        startedAt,
        Object.values(order),
        nodes.map(({ address }) => [address, RATE]),
      ]),
    );
    const idsOf = async (who: typeof consumer, first: number, count: number) =>
      (await market.tasks.runsOf(who, first, count)).found.map(({ taskId }) => taskId);
    expect(await idsOf(consumer, 1, 1)).to.deep.equal([offers[1]?.taskId]);
    expect(await idsOf(consumer, 2, 5)).to.deep.equal([offers[2]?.taskId]);
    expect([await idsOf(consumer, 4, 5), await idsOf(stranger, 0, 5)]).to.deep.equal([[], []]);
  });

  it("has no consumer for a task that nobody ordered", async () => {
    const { tasks } = await loadFixture(busyMarket);
    const { found, time } = await tasks.run(NO_DIGEST);
    expect([found.consumer, found.leases.length, time]).to.deep.equal([ethers.ZeroAddress, 0, await now()]);
    expect(await tasks.REVISION()).to.equal(2);
  });

  it("keeps pay, newest checkpoint, result and end of a lease that is over, without time that had no money", async () => {
    const { market, run } = await marketWithRun();
    const checkpoint = ethers.id("checkpoint");
    await run.claim({ at: 100, checkpoint });
    expect(await recordOf(market, run)).to.include({
      stage: RUNNING,
      paid: 100,
      checkpoint,
      result: NO_DIGEST,
    });
    await run.claim({ at: HOUR + 600 });
    await run.complete({ at: HOUR + 700 });
    const times = { paidUntil: HOUR + 700, endsAt: HOUR + 700 };
    expect(await recordOf(market, run)).to.deep.equal({
      stage: OVER,
      paid: HOUR + 200,
      checkpoint,
      result: RESULT,
      ...times,
    });
  });

  it("tells a stopped lease from an abandoned one", async () => {
    const { market, run } = await marketWithRun();
    await run.stop({ at: 100 });
    expect(await recordOf(market, run)).to.include({ stage: STOPPED, endsAt: 100 });
    await run.stop({ at: 101 + DAY });
    expect(await recordOf(market, run)).to.include({ stage: OVER, endsAt: 0, paid: 0, result: NO_DIGEST });
  });

  it("knows when an account was first credited, by a deposit or by pay", async () => {
    const { market, run } = await marketWithRun();
    const opened = await market.escrow.openedAt(consumer);
    expect(opened).to.be.within(1, run.startedAt - 1);
    expect(await market.escrow.openedAt(owner)).to.equal(0);
    for (const at of [100, 200]) await run.claim({ at });
    await market.fund(consumer, 1n);
    expect(await market.escrow.openedAt(owner)).to.equal(run.startedAt + 100);
    expect(await market.escrow.openedAt(consumer)).to.equal(opened);
  });

  it("takes no deposit for the zero address", async () => {
    const { escrow } = await loadFixture(busyMarket);
    await expect(escrow.deposit(ethers.ZeroAddress, 0)).to.be.revertedWithCustomError(
      escrow,
      "AccountMissing",
    );
  });
});
