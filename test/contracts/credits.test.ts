import { expect } from "chai";
import { consumer, deployer, ethers, stranger } from "./chain.ts";
import { marketOf } from "./market.ts";

describe("Credits", () => {
  it("come from the founder alone, and pay into the market", async () => {
    const { deployment, escrow } = await marketOf("Credits");
    const credits = await ethers.getContractAt("Credits", deployment.token);
    expect(await credits.issuer()).to.equal(deployer);
    await expect(credits.connect(stranger).issue(stranger, 1))
      .to.be.revertedWithCustomError(credits, "NotIssuer")
      .withArgs(stranger);
    await credits.issue(consumer, 5);
    await credits.connect(consumer).approve(escrow, 5);
    await escrow.connect(consumer).deposit(consumer, 5);
    expect([await escrow.balanceOf(consumer), await credits.totalSupply()]).to.deep.equal([5, 5]);
  });
});
