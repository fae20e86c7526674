import { expect } from "chai";
import { consumer, DAY, ethers, HOUR, MINUTE, NO_DIGEST, node, otherNode, stranger } from "./chain.ts";
import { marketWithRun } from "./market.ts";

/* Each node costs a dollar a second. The consumer begins with 10,000 dollars, and the fee is 1 %. */
describe("When the consumer stops a lease", () => {
  it("the money that is prepaid beyond now is free at once, and the rest stays for the node", async () => {
    const { market, run } = await marketWithRun();
    await expect(run.stop({ at: 1000 }))
      .to.emit(market.tasks, "LeaseStopped")
      .withArgs(run.taskId, node, 0, run.startedAt + 1000);
    expect(await market.dollars()).to.deep.equal({ consumer: 9000, prepaid: 1000, owner: 0, fees: 0 });
    await run.complete({ at: 5000 });
    expect(await market.dollars()).to.deep.equal({ consumer: 9000, prepaid: 0, owner: 990, fees: 10 });
  });

  for (const [words, result] of [
    ["delivers a result", ethers.id("result")],
    ["leaves without a result", NO_DIGEST],
  ] as const) {
    it(`the first minute is paid in full, even if the node ${words} before its end`, async () => {
      const { market, run } = await marketWithRun();
      await run.stop({ at: 10 });
      expect(await market.dollars()).to.deep.equal({ consumer: 9940, prepaid: 60, owner: 0, fees: 0 });
      await run.complete({ at: 20, result });
      expect(await market.dollars()).to.deep.equal({ consumer: 9940, prepaid: 0, owner: 59.4, fees: 0.6 });
    });
  }

  it("later claims of the node lock no more money", async () => {
    const { market, run } = await marketWithRun();
    await run.stop({ at: 10 });
    await run.claim({ at: 30 });
    await run.claim({ at: 1000 });
    await run.claim({ at: 2000 });
    expect(await market.dollars()).to.deep.equal({ consumer: 9940, prepaid: 0, owner: 59.4, fees: 0.6 });
  });

  it("a second stop changes nothing for a day", async () => {
    const { market, run } = await marketWithRun();
    await run.stop({ at: 1000, indexes: [0, 0] });
    await run.stop({ at: 1000 + DAY });
    expect(await run.lease()).to.include({ paidUntil: 0, fundedUntil: 1000, endsAt: 1000 });
    expect((await market.dollars()).prepaid).to.equal(1000);
    await run.complete({ at: 1000 + 2 * DAY });
    expect((await market.dollars()).owner).to.equal(990);
  });

  it("a second stop after a day returns what the node never claimed, and ends the lease", async () => {
    const { market, run } = await marketWithRun();
    await run.claim({ at: 400 });
    await run.stop({ at: 1000 });
    await expect(run.stop({ at: 1000 + DAY + 1, indexes: [0, 0] }))
      .to.emit(market.tasks, "LeaseStopped")
      .withArgs(run.taskId, node, 0, run.startedAt + 400)
      .and.to.emit(market.tasks, "LeaseCompleted")
      .withArgs(run.taskId, node, 0, NO_DIGEST);
    expect((await run.lease()).node).to.equal(ethers.ZeroAddress);
    await expect(run.complete({ at: 1000 + 2 * DAY })).to.be.revertedWithCustomError(market.tasks, "NotNode");
    expect(await market.dollars()).to.deep.equal({ consumer: 9600, prepaid: 0, owner: 396, fees: 4 });
  });

  it("the first stop returns everything if the node did not claim for a day after its last funded second", async () => {
    const { market, run } = await marketWithRun();
    await run.stop({ at: HOUR + DAY + 1 });
    expect(await market.dollars()).to.deep.equal({ consumer: 10_000, prepaid: 0, owner: 0, fees: 0 });
  });

  it("only the named leases end, and those that are over are left out", async () => {
    const { market, run } = await marketWithRun({ nodes: [node, otherNode, node], order: { prepaid: 3000 } });
    await run.complete({ at: MINUTE, index: 0 });
    const stopped = await (await run.stop({ at: 1000, indexes: [0, 2, 7] })).wait();
    expect(stopped?.logs.length).to.equal(1);
    expect((await run.lease(1)).fundedUntil).to.equal(3000);
    expect((await run.lease(2)).fundedUntil).to.equal(1000);
    expect(await market.dollars()).to.deep.equal({ consumer: 5940, prepaid: 4000, owner: 59.4, fees: 0.6 });
  });

  it("the call comes from the consumer and from no other account", async () => {
    const { market, run } = await marketWithRun();
    for (const caller of [node, stranger]) {
      await expect(market.tasks.connect(caller).stop(run.taskId, [0]))
        .to.be.revertedWithCustomError(market.tasks, "NotConsumer")
        .withArgs(run.taskId, caller);
    }
    await expect(market.tasks.connect(consumer).stop(NO_DIGEST, [0])).to.be.revertedWithCustomError(
      market.tasks,
      "NotConsumer",
    );
  });
});
