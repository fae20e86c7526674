import { worth } from "@dekuper/protocol";
import { expect } from "chai";
import {
  consumer,
  ethers,
  feeRecipient,
  HOUR,
  loadFixture,
  NO_DIGEST,
  node,
  otherNode,
  owner,
} from "./chain.ts";
import { busyMarket, marketWithRun, RATE } from "./market.ts";
import { RESULT } from "./run.ts";

const CHECKPOINT = ethers.id("checkpoint");

/* Each node costs a dollar a second. The consumer begins with 10,000 dollars, and the fee is 1 %. */
describe("The life of a lease", () => {
  it("begins with the order, which locks the prepaid time of each node", async () => {
    const market = await loadFixture(busyMarket);
    const offer = await market.offer({ nodes: [node, otherNode] });
    const { specDigest, label, duration, prepaid } = offer.order;
    const sent = market.send(offer);
    await expect(sent)
      .to.emit(market.tasks, "TaskCreated")
      .withArgs(offer.taskId, consumer, [specDigest, label, duration, prepaid]);
    await expect(sent).to.emit(market.tasks, "LeaseStarted").withArgs(offer.taskId, node, owner, 0, RATE);
    await expect(sent)
      .to.emit(market.tasks, "LeaseStarted")
      .withArgs(offer.taskId, otherNode, owner, 1, RATE);
    expect(await market.dollars()).to.deep.equal({ consumer: 2800, prepaid: 7200, owner: 0, fees: 0 });
  });

  it("shows its consumer, its node and its times from the order's block on", async () => {
    const { market, run } = await marketWithRun();
    const times = { paidUntil: 0, fundedUntil: HOUR, endsAt: 4 * HOUR };
    expect(await run.lease()).to.deep.equal({ node: node.address, ...times });
    expect(await market.tasks.tasks(run.taskId)).to.deep.equal([consumer.address, run.startedAt, HOUR]);
    const { payee, ratePerHour } = await market.tasks.leases(run.taskId, 0);
    expect([payee, ratePerHour]).to.deep.equal([owner.address, RATE]);
  });

  it("pays the owner at each claim, and prepays again", async () => {
    const { market, run } = await marketWithRun();
    const claim = run.claim({ at: 1000, checkpoint: CHECKPOINT });
    const [from, until] = [run.startedAt, run.startedAt + 1000];
    await expect(claim)
      .to.emit(market.tasks, "LeasePaid")
      .withArgs(run.taskId, node, owner, 0, from, until, 1_000_000_000, 10_000_000);
    await expect(claim)
      .to.emit(market.tasks, "LeaseClaimed")
      .withArgs(run.taskId, node, 0, until + HOUR, CHECKPOINT);
    expect(await market.dollars()).to.deep.equal({ consumer: 5400, prepaid: 3600, owner: 990, fees: 10 });
  });

  it("ends when the node completes, which returns what was prepaid to the consumer", async () => {
    const { market, run } = await marketWithRun();
    await run.claim({ at: 1000 });
    await expect(run.complete({ at: 3000 }))
      .to.emit(market.tasks, "LeaseCompleted")
      .withArgs(run.taskId, node, 0, RESULT);
    expect(await market.dollars()).to.deep.equal({ consumer: 7000, prepaid: 0, owner: 2970, fees: 30 });
    expect((await run.lease()).node).to.equal(ethers.ZeroAddress);
    expect((await market.read(node)).paid).to.equal(3_000_000_000n);
  });

  it("ends with its longest duration, however late the node claims", async () => {
    const { market, run } = await marketWithRun({ order: { duration: 2 * HOUR } });
    await run.claim({ at: HOUR });
    await run.claim({ at: HOUR + 1800 });
    expect((await run.lease()).fundedUntil).to.equal(2 * HOUR);
    await run.claim({ at: 3 * HOUR });
    await run.claim({ at: 4 * HOUR });
    expect(await market.dollars()).to.deep.equal({ consumer: 2800, prepaid: 0, owner: 7128, fees: 72 });
  });

  it("is prepaid whole if it is shorter than the prepaid time", async () => {
    const market = await loadFixture(busyMarket);
    await market.hire({ order: { duration: 600 } });
    expect((await market.dollars()).prepaid).to.equal(600);
  });

  it("costs at least a minute if the node delivers a result", async () => {
    const { market, run } = await marketWithRun();
    await run.complete({ at: 20 });
    expect(await market.dollars()).to.deep.equal({ consumer: 9940, prepaid: 0, owner: 59.4, fees: 0.6 });
  });

  it("is paid to the second if the node leaves without a result", async () => {
    const { market, run } = await marketWithRun();
    await run.complete({ at: 20, result: NO_DIGEST });
    expect(await market.dollars()).to.deep.equal({ consumer: 9980, prepaid: 0, owner: 19.8, fees: 0.2 });
  });

  it("pays as much in parts as at once, at rates that no second divides", async () => {
    const ratePerHour = 15_999_983n;
    const { market, run } = await marketWithRun({ ratePerHour });
    for (const at of [1, 2, 5, 1234, 1235, 3599]) await run.claim({ at });
    await run.complete({ at: 4001 });
    const paid = (await market.escrow.balanceOf(owner)) + (await market.escrow.balanceOf(feeRecipient));
    expect(paid).to.equal(worth(ratePerHour, run.startedAt, run.startedAt + 4001));
    expect(await market.escrow.balanceOf(market.tasks)).to.equal(0);
  });

  it("takes calls only from its own node", async () => {
    const { market, run } = await marketWithRun();
    for (const caller of [consumer, owner, otherNode]) {
      const calls = market.tasks.connect(caller);
      for (const call of [calls.claim, calls.complete]) {
        await expect(call(run.taskId, 0, NO_DIGEST))
          .to.be.revertedWithCustomError(market.tasks, "NotNode")
          .withArgs(run.taskId, 0, caller);
      }
    }
    await run.complete({ at: 100 });
    await expect(run.claim({ at: 200 })).to.be.revertedWithCustomError(market.tasks, "NotNode");
  });
});
