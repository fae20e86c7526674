import { expect } from "chai";
import { consumer, HOUR, node, otherNode, owner, stranger } from "./chain.ts";
import { marketWithRun } from "./market.ts";

/* Each node costs a dollar a second. The consumer begins with 10,000 dollars. */
describe("An extension", () => {
  const short = { order: { duration: 1000 } };

  it("moves the end, locks the prepaid time again, and is paid at the old price", async () => {
    const { market, run } = await marketWithRun(short);
    await expect(run.extend({ at: 999 }, await market.extension(run, 6000, { expiry: 999 })))
      .to.emit(market.tasks, "LeaseExtended")
      .withArgs(run.taskId, node, 0, run.startedAt + 6000);
    expect(await run.lease()).to.include({ paidUntil: 0, fundedUntil: 999 + HOUR, endsAt: 6000 });
    await run.claim({ at: 4000 });
    await run.complete({ at: 7000 });
    expect(await market.dollars()).to.deep.equal({ consumer: 4000, prepaid: 0, owner: 5940, fees: 60 });
  });

  it("adds up with earlier ones, and changes only its own lease", async () => {
    const { market, run } = await marketWithRun({ ...short, nodes: [node, otherNode] });
    for (const [at, endsAt] of [
      [10, 1001],
      [20, 1500],
    ] as const)
      await run.extend(
        { at, index: 1 },
        await market.extension(run, endsAt, { signer: otherNode, index: 1 }),
      );
    expect(await market.tasks.extensionOf(run.taskId, 1)).to.equal(500);
    expect(await market.tasks.extensionOf(run.taskId, 0)).to.equal(0);
    expect((await run.lease(0)).endsAt).to.equal(1000);
  });

  for (const [words, before, at] of [
    ["was stopped, even within its paid first minute", (run) => run.stop({ at: 5 }), 10],
    ["is over", (run) => run.complete({ at: 5 }), 10],
    ["has reached its end", () => undefined, 1000],
    ["is past its end", () => undefined, 1001],
  ] as [string, (run: Awaited<ReturnType<typeof marketWithRun>>["run"]) => unknown, number][])
    it(`does not revive a lease that ${words}`, async () => {
      const { market, run } = await marketWithRun(short);
      await before(run);
      await expect(run.extend({ at }, await market.extension(run, 6000)))
        .to.be.revertedWithCustomError(market.tasks, "LeaseNotRunning")
        .withArgs(run.taskId, 0);
    });

  it("does not revive a lease whose money has run out", async () => {
    const { market, run } = await marketWithRun();
    const extension = await market.extension(run, 5 * HOUR);
    await expect(run.extend({ at: HOUR }, extension)).to.be.revertedWithCustomError(
      market.tasks,
      "LeaseNotRunning",
    );
  });

  it("needs a fresh signature, which works once and never shortens the lease", async () => {
    const { market, run } = await marketWithRun(short);
    await expect(run.extend({ at: 11 }, await market.extension(run, 2000, { expiry: 10 })))
      .to.be.revertedWithCustomError(market.tasks, "QuoteExpired")
      .withArgs(0, run.startedAt + 10);
    const extension = await market.extension(run, 2000);
    await run.extend({ at: 20 }, extension);
    for (const [at, again] of [
      [30, extension],
      [40, await market.extension(run, 1500)],
    ] as const)
      await expect(run.extend({ at }, again))
        .to.be.revertedWithCustomError(market.tasks, "NotLonger")
        .withArgs(again.endsAt, run.startedAt + 2000);
  });

  it("needs the lease's own node, its very terms, and a node that is not retired", async () => {
    const { market, run } = await marketWithRun({ ...short, nodes: [node, node] });
    const good = await market.extension(run, 2000);
    const forged = [
      await market.extension(run, 2000, { signer: otherNode }),
      await market.extension(run, 2000, { index: 1 }),
      { ...good, endsAt: good.endsAt + 1 },
      { ...good, expiry: good.expiry + 1 },
    ];
    for (const [at, extension] of forged.entries())
      await expect(run.extend({ at: 10 + at }, extension)).to.be.revertedWithCustomError(
        market.tasks,
        "NotNode",
      );
    await market.nodes.connect(owner).retire(node);
    await expect(run.extend({ at: 500 }, good)).to.be.revertedWithCustomError(market.nodes, "UnknownNode");
  });

  it("comes from the consumer and from no other account", async () => {
    const { market, run } = await marketWithRun(short);
    const extension = await market.extension(run, 2000);
    for (const caller of [node, stranger])
      await expect(market.tasks.connect(caller).extend(run.taskId, 0, extension))
        .to.be.revertedWithCustomError(market.tasks, "NotConsumer")
        .withArgs(run.taskId, caller);
    await market.tasks.connect(consumer).extend(run.taskId, 0, extension);
  });
});
