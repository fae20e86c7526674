import { expect } from "chai";
import { consumer, DOLLAR, ethers, feeRecipient, node, owner, stranger } from "./chain.ts";
import { marketWithRun } from "./market.ts";

describe("The successor of a node's owner", () => {
  it("gets nothing until it takes over, and then all further pay and the owner's rights", async () => {
    const { market, run } = await marketWithRun();
    const { nodes, escrow, tasks } = market;
    await expect(nodes.connect(owner).nameSuccessor(node, stranger))
      .to.emit(nodes, "SuccessorNamed")
      .withArgs(node, stranger);
    await run.claim({ at: 500 });
    await expect(nodes.connect(stranger).takeOver(node))
      .to.emit(nodes, "OwnerChanged")
      .withArgs(node, stranger);
    expect((await tasks.leases(run.taskId, 0)).payee).to.equal(stranger);
    await run.complete({ at: 1500 });
    expect(await escrow.balanceOf(owner)).to.equal(495n * DOLLAR);
    expect(await escrow.balanceOf(stranger)).to.equal(990n * DOLLAR);
    expect([await nodes.hasOwned(node, owner), await nodes.hasOwned(node, stranger)]).to.deep.equal([
      true,
      false,
    ]);
    expect(await nodes.successorOf(node)).to.equal(ethers.ZeroAddress);
    await expect(nodes.connect(owner).retire(node)).to.be.revertedWithCustomError(nodes, "NotOwner");
    await nodes.connect(stranger).retire(node);
  });

  it("is named by the owner alone, who can take that back", async () => {
    const { nodes } = (await marketWithRun()).market;
    await expect(nodes.connect(node).nameSuccessor(node, node))
      .to.be.revertedWithCustomError(nodes, "NotOwner")
      .withArgs(node, node);
    await nodes.connect(owner).nameSuccessor(node, stranger);
    await nodes.connect(owner).nameSuccessor(node, ethers.ZeroAddress);
    await expect(nodes.connect(stranger).takeOver(node))
      .to.be.revertedWithCustomError(nodes, "NotSuccessor")
      .withArgs(node, stranger);
  });
});

describe("The successor of the fee's recipient", () => {
  it("gets the fees after it has taken over", async () => {
    const { market, run } = await marketWithRun();
    const { escrow, tasks } = market;
    await expect(tasks.connect(feeRecipient).nameFeeSuccessor(stranger))
      .to.emit(tasks, "FeeSuccessorNamed")
      .withArgs(stranger);
    await run.claim({ at: 500 });
    await expect(tasks.connect(stranger).takeOverFee())
      .to.emit(tasks, "FeeRecipientChanged")
      .withArgs(feeRecipient, stranger);
    await run.complete({ at: 1500 });
    expect(await escrow.balanceOf(feeRecipient)).to.equal(5n * DOLLAR);
    expect(await escrow.balanceOf(stranger)).to.equal(10n * DOLLAR);
    expect(await tasks.feeSuccessor()).to.equal(ethers.ZeroAddress);
  });

  it("is named by the recipient alone, and nobody else takes over", async () => {
    const { tasks } = (await marketWithRun()).market;
    await expect(tasks.connect(stranger).nameFeeSuccessor(stranger))
      .to.be.revertedWithCustomError(tasks, "NotFeeRecipient")
      .withArgs(stranger);
    await tasks.connect(feeRecipient).nameFeeSuccessor(stranger);
    await expect(tasks.connect(consumer).takeOverFee())
      .to.be.revertedWithCustomError(tasks, "NotFeeSuccessor")
      .withArgs(consumer);
  });
});
