import { expect } from "chai";
import { consumer, ethers, HOUR, NO_DIGEST, nextBlockAt, node, otherNode } from "./chain.ts";
import { marketWithRun } from "./market.ts";

/* TaskRegistry has OpenZeppelin's Multicall: several calls in one transaction or one read. */
describe("One call", () => {
  it("stops a lost node and hires another one with the freed money, while the others go on", async () => {
    const { market, run } = await marketWithRun({ nodes: [node, otherNode], order: { prepaid: 4800 } });
    const next = await market.offer({ nodes: [node], order: { prepaid: 4800 } });
    const calls = [
      market.tasks.interface.encodeFunctionData("stop", [run.taskId, [1]]),
      market.tasks.interface.encodeFunctionData("createTask", [next.order, [...next.quotes]]),
    ];
    await nextBlockAt(run.startedAt + 50);
    await market.tasks.connect(consumer).multicall(calls);
    expect((await market.tasks.leases(next.taskId, 0)).node).to.equal(node);
    expect((await run.lease(0)).fundedUntil).to.equal(4800);
    expect(await market.dollars()).to.include({ consumer: 340, prepaid: 9660 });
  });

  it("claims the pay of all leases of a node", async () => {
    const { market, run } = await marketWithRun({ nodes: [node, node], order: { duration: HOUR } });
    const calls = [0, 1].map((index) =>
      market.tasks.interface.encodeFunctionData("claim", [run.taskId, index, NO_DIGEST]),
    );
    await nextBlockAt(run.startedAt + 1000);
    await market.tasks.connect(node).multicall(calls);
    expect((await market.dollars()).owner).to.equal(1980);
  });

  it("reads 100 leases", async () => {
    const { market, run } = await marketWithRun();
    const reads = Array.from({ length: 100 }, (_, index) =>
      market.tasks.interface.encodeFunctionData("leases", [run.taskId, index]),
    );
    const answers = await market.tasks.multicall.staticCall(reads);
    const [first, ...rest] = answers.map(
      (answer) => market.tasks.interface.decodeFunctionResult("leases", answer)[0].node,
    );
    expect(first).to.equal(node);
    expect(new Set(rest)).to.deep.equal(new Set([ethers.ZeroAddress]));
  });
});
