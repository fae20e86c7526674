import { expect } from "chai";
import {
  consumer,
  DOLLAR,
  deployer,
  ethers,
  feeRecipient,
  HOUR,
  loadFixture,
  owner,
  stranger,
} from "./chain.ts";
import { busyMarket, openMarket } from "./market.ts";

const COIN = 10n ** 16n;

/** A market in which the owner has a dollar, and his permit for the escrow to take it. */
async function marketWithPermit() {
  const market = await loadFixture(openMarket);
  const { token, escrow } = market;
  await token.mint(owner, DOLLAR);
  const deadline = 2 ** 32;
  const fields = ["address owner", "address spender", "uint256 value", "uint256 nonce", "uint256 deadline"];
  const types = fields.map((field) => {
    const [type = "", name = ""] = field.split(" ");
    return { type, name };
  });
  const { name, version, chainId, verifyingContract } = await token.eip712Domain();
  const signature = await owner.signTypedData(
    { name, version, chainId, verifyingContract },
    { Permit: types },
    { ...{ owner: owner.address, spender: await escrow.getAddress(), value: DOLLAR }, nonce: 0, deadline },
  );
  const { v, r, s } = ethers.Signature.from(signature);
  return { market, signed: [deadline, v, r, s] as const };
}

describe("A deposit", () => {
  it("pays into any account and passes coin for gas on to it", async () => {
    const { escrow, token } = await loadFixture(openMarket);
    await token.mint(owner, 5n * DOLLAR);
    await token.connect(owner).approve(escrow, 5n * DOLLAR);
    const sent = escrow.connect(owner).deposit(consumer, 5n * DOLLAR, { value: COIN });
    await expect(sent).to.changeEtherBalances(ethers, [owner, consumer, escrow], [-COIN, COIN, 0]);
    await expect(sent)
      .to.emit(escrow, "Deposited")
      .withArgs(consumer, owner, 5n * DOLLAR);
    expect(await escrow.balanceOf(consumer)).to.equal(5n * DOLLAR);
  });

  it("needs no earlier approval with a permit", async () => {
    const { market, signed } = await marketWithPermit();
    await market.escrow.connect(owner).depositWithPermit(consumer, DOLLAR, ...signed, { value: COIN });
    expect(await market.escrow.balanceOf(consumer)).to.equal(DOLLAR);
  });

  it("succeeds if another account has sent the permit before", async () => {
    const { market, signed } = await marketWithPermit();
    await market.token.connect(stranger).permit(owner, market.escrow, DOLLAR, ...signed);
    await market.escrow.connect(owner).depositWithPermit(owner, DOLLAR, ...signed);
    expect(await market.escrow.balanceOf(owner)).to.equal(DOLLAR);
  });

  it("fails with the permit of another account", async () => {
    const { market, signed } = await marketWithPermit();
    await expect(
      market.escrow.connect(stranger).depositWithPermit(stranger, DOLLAR, ...signed),
    ).to.be.revertedWithCustomError(market.token, "ERC20InsufficientAllowance");
  });

  it("fails as a whole if the account is a contract that refuses the coin", async () => {
    const { escrow, nodes } = await loadFixture(openMarket);
    await expect(escrow.connect(owner).deposit(nodes, 0, { value: COIN }))
      .to.be.revertedWithCustomError(escrow, "CoinRefused")
      .withArgs(nodes);
    await escrow.connect(owner).deposit(nodes, 0);
  });

  it("cannot pay into the account that holds prepaid money", async () => {
    const { escrow, tasks } = await loadFixture(openMarket);
    await expect(escrow.connect(owner).deposit(tasks, 0))
      .to.be.revertedWithCustomError(escrow, "ReservedAccount")
      .withArgs(tasks);
  });
});

describe("A withdrawal", () => {
  it("sends free money to any address", async () => {
    const { escrow, token } = await loadFixture(busyMarket);
    const sent = escrow.connect(consumer).withdraw(stranger, 4n * DOLLAR);
    await expect(sent)
      .to.emit(escrow, "Withdrawn")
      .withArgs(consumer, stranger, 4n * DOLLAR);
    await expect(sent).to.changeTokenBalances(ethers, token, [stranger, escrow], [4n * DOLLAR, -4n * DOLLAR]);
    expect(await escrow.balanceOf(consumer)).to.equal(9996n * DOLLAR);
  });

  it("takes no more than the caller's own free money", async () => {
    const { escrow, hire } = await loadFixture(busyMarket);
    await hire();
    await expect(escrow.connect(consumer).withdraw(consumer, 6400n * DOLLAR + 1n))
      .to.be.revertedWithCustomError(escrow, "InsufficientBalance")
      .withArgs(consumer, 6400n * DOLLAR, 6400n * DOLLAR + 1n);
    await escrow.connect(consumer).withdraw(consumer, 6400n * DOLLAR);
  });

  it("is the only way out: no account but the task registry moves money between accounts", async () => {
    const { escrow } = await loadFixture(busyMarket);
    await expect(escrow.connect(deployer).move(consumer, deployer, 1))
      .to.be.revertedWithCustomError(escrow, "NotTaskRegistry")
      .withArgs(deployer);
  });
});

describe("The fee", () => {
  const deploy = async (recipient: string, feeBps: number) => {
    const token = await ethers.deployContract("DemoDollar");
    return ethers.deployContract("TaskRegistry", [token, recipient, feeBps]);
  };

  it("is at most 5 %, and has a recipient", async () => {
    const factory = await ethers.getContractFactory("TaskRegistry");
    await deploy(feeRecipient.address, 500);
    await expect(deploy(feeRecipient.address, 501))
      .to.be.revertedWithCustomError(factory, "FeeTooHigh")
      .withArgs(501, 500);
    await expect(deploy(ethers.ZeroAddress, 1)).to.be.revertedWithCustomError(factory, "FeeRecipientMissing");
  });

  it("can be zero, and then needs no recipient", async () => {
    const tasks = await deploy(ethers.ZeroAddress, 0);
    expect([await tasks.feeRecipient(), await tasks.feeBps()]).to.deep.equal([ethers.ZeroAddress, 0n]);
  });

  it("comes out of the owner's pay and is free at once", async () => {
    const { escrow, hire } = await loadFixture(busyMarket);
    const run = await hire();
    await run.complete({ at: HOUR });
    await escrow.connect(feeRecipient).withdraw(feeRecipient, 36n * DOLLAR);
  });
});
