/** Attacks on the protocol that the contracts prevent. Nodes and clients prevent the others, with their own tests. */

import { expect } from "chai";
import hre from "hardhat";
import {
  consumer,
  DAY,
  ethers,
  HOUR,
  loadFixture,
  NO_DIGEST,
  node,
  otherNode,
  owner,
  stranger,
} from "./chain.ts";
import { busyMarket, marketWithRun } from "./market.ts";

/** The instructions of a contract, without the data of its pushes and without the metadata at its end. */
function opcodesOf(code: Uint8Array): ReadonlySet<number> {
  const [push1, push32] = [0x60, 0x7f];
  const metadata = 256 * (code.at(-2) ?? 0) + (code.at(-1) ?? 0) + 2;
  const opcodes = new Set<number>();
  for (let at = 0; at < code.length - metadata; at++) {
    const opcode = code[at] ?? 0;
    opcodes.add(opcode);
    if (opcode >= push1 && opcode <= push32) at += opcode - push1 + 1;
  }
  return opcodes;
}

describe("Attack:", () => {
  it("a gang member that never starts costs its consumer only the time until the stop", async () => {
    const { market, run } = await marketWithRun({ nodes: [node, otherNode] });
    await run.stop({ at: 180, indexes: [1] });
    expect(await market.dollars()).to.include({ consumer: 6220, prepaid: 3780 });
    await run.stop({ at: 181 + DAY, indexes: [1] });
    expect(await market.dollars()).to.include({ consumer: 6400, prepaid: 3600 });
  });

  it("a gang member that stops at the worst moment is paid up to that moment, and the others go on", async () => {
    const { market, run } = await marketWithRun({ nodes: [node, otherNode] });
    await run.complete({ at: 3000, index: 1, result: NO_DIGEST });
    expect((await market.dollars()).owner).to.equal(2970);
    await run.claim({ at: 3100 });
  });

  it("a consumer that withdraws everything after the start has paid for the prepaid time", async () => {
    const { market, run } = await marketWithRun();
    const { escrow } = market;
    await escrow.connect(consumer).withdraw(consumer, await escrow.balanceOf(consumer));
    await expect(escrow.connect(consumer).withdraw(consumer, 1)).to.be.revertedWithCustomError(
      escrow,
      "InsufficientBalance",
    );
    await run.complete({ at: HOUR });
    expect((await market.dollars()).owner).to.equal(3564);
  });

  it("two tasks that drain one balance cannot both be ordered, and neither takes the other's money", async () => {
    const market = await loadFixture(busyMarket);
    const runs = [await market.hire(), await market.hire({ nodes: [otherNode] })];
    await expect(market.hire()).to.be.revertedWithCustomError(market.escrow, "InsufficientBalance");
    for (const run of runs) await run.complete({ at: 2 * HOUR });
    expect((await market.dollars()).owner).to.equal(7128);
  });

  it("an order with nothing prepaid is refused", async () => {
    const market = await loadFixture(busyMarket);
    for (const [duration, prepaid] of [
      [HOUR, 0],
      [0, HOUR],
    ] as const) {
      await expect(market.hire({ order: { duration, prepaid } }))
        .to.be.revertedWithCustomError(market.tasks, "NothingPrepaid")
        .withArgs(duration, prepaid);
    }
  });

  it("a stolen operator key moves no money, and is worthless once the owner retires the node", async () => {
    const { market, run } = await marketWithRun();
    await run.complete({ at: HOUR });
    const { escrow } = market;
    await expect(escrow.connect(node).withdraw(node, 1)).to.be.revertedWithCustomError(
      escrow,
      "InsufficientBalance",
    );
    await market.nodes.connect(owner).retire(node);
    await expect(market.hire({ ratePerHour: 0n })).to.be.revertedWithCustomError(market.nodes, "UnknownNode");
  });

  it("a chain that stands still for 12 hours costs the node what was not prepaid, and the lease goes on", async () => {
    const { market, run } = await marketWithRun({ order: { duration: 2 * DAY } });
    await run.claim({ at: 12 * HOUR });
    expect(await run.lease()).to.include({ paidUntil: 12 * HOUR, fundedUntil: 13 * HOUR });
    expect((await market.dollars()).owner).to.equal(3564);
  });

  it("a node that names the registry as its owner gets no pay, and the prepaid account stays exact", async () => {
    const market = await loadFixture(busyMarket);
    await market.register(stranger, market.deployment.taskRegistry);
    const run = await market.hire({ nodes: [stranger] });
    await expect(run.claim({ at: 100 })).to.be.revertedWithCustomError(market.escrow, "ReservedAccount");
    await run.stop({ at: 200 });
    await run.stop({ at: 201 + DAY });
    expect(await market.dollars()).to.include({ consumer: 10_000, prepaid: 0 });
  });

  it("a token without 6 decimals is refused at deployment", async () => {
    const token = await ethers.deployContract("ManyDecimalsToken");
    const escrow = await ethers.getContractFactory("PaymentEscrow");
    await expect(ethers.deployContract("TaskRegistry", [token, owner, 100]))
      .to.be.revertedWithCustomError(escrow, "WrongDecimals")
      .withArgs(18, 6);
  });

  it("a rollup whose block.number is not its own changes nothing: no contract reads it", async () => {
    const [timestamp, number] = [0x42, 0x43];
    for (const name of ["TaskRegistry", "NodeRegistry", "PaymentEscrow"]) {
      const { deployedBytecode } = await hre.artifacts.readArtifact(name);
      const opcodes = opcodesOf(ethers.getBytes(deployedBytecode));
      expect(opcodes.has(number), name).to.equal(false);
      expect(opcodes.has(timestamp), name).to.equal(true);
    }
  });
});
