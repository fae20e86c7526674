import { registryPublicKey } from "@dekuper/protocol";
import { expect } from "chai";
import type { Hex } from "viem";
import { ethers, loadFixture, node, now, otherNode, owner, stranger } from "./chain.ts";
import { busyMarket, marketWithRun, openMarket } from "./market.ts";

const publicKey = registryPublicKey(node.signingKey.publicKey as Hex);

describe("A node", () => {
  it("registers itself with the key that is also its network identity", async () => {
    const { nodes, register, read } = await loadFixture(openMarket);
    await expect(register(node, owner.address, "0xabcd"))
      .to.emit(nodes, "NodeRegistered")
      .withArgs(node, owner, publicKey);
    const fresh = { isRetired: false, paid: 0n, seenAt: await now() };
    expect(await read(node)).to.deep.equal({ owner: owner.address, publicKey, offer: "0xabcd", ...fresh });
  });

  it("cannot register with the key of another node, or with a key of another length", async () => {
    const { nodes } = await loadFixture(openMarket);
    const other = registryPublicKey(otherNode.signingKey.publicKey as Hex);
    for (const key of [other, "0x", `${publicKey}00`]) {
      await expect(nodes.connect(node).register(key, owner, "0x"))
        .to.be.revertedWithCustomError(nodes, "WrongPublicKey")
        .withArgs(node);
    }
  });

  it("registers once, and with an owner", async () => {
    const { nodes, register } = await loadFixture(openMarket);
    await expect(register(node, ethers.ZeroAddress)).to.be.revertedWithCustomError(nodes, "OwnerMissing");
    await register(node);
    await expect(register(node, stranger.address))
      .to.be.revertedWithCustomError(nodes, "AlreadyRegistered")
      .withArgs(node);
  });

  it("shows at each announcement that it is alive, and may replace its offer", async () => {
    const { nodes, register, read } = await loadFixture(openMarket);
    await register(node, owner.address, "0x01");
    for (const [sent, kept] of [
      ["0x", "0x01"],
      ["0x02", "0x02"],
    ] as const) {
      await expect(nodes.connect(node).announce(sent)).to.emit(nodes, "NodeAnnounced").withArgs(node, sent);
      expect(await read(node)).to.include({ offer: kept, seenAt: await now() });
    }
    await expect(nodes.connect(stranger).announce("0x"))
      .to.be.revertedWithCustomError(nodes, "UnknownNode")
      .withArgs(stranger);
  });

  it("offers at most 2,048 bytes", async () => {
    const { nodes, register } = await loadFixture(openMarket);
    await register(node, owner.address, ethers.hexlify(new Uint8Array(2048)));
    await expect(nodes.connect(node).announce(new Uint8Array(2049)))
      .to.be.revertedWithCustomError(nodes, "OfferTooLong")
      .withArgs(2049, 2048);
  });

  it("is retired by its owner only, and its leases go on", async () => {
    const { market, run } = await marketWithRun();
    for (const caller of [node, stranger]) {
      await expect(market.nodes.connect(caller).retire(node))
        .to.be.revertedWithCustomError(market.nodes, "NotOwner")
        .withArgs(node, caller);
    }
    await expect(market.nodes.connect(owner).retire(node))
      .to.emit(market.nodes, "NodeRetired")
      .withArgs(node);
    await run.claim({ at: 1000 });
    expect(await market.read(node)).to.include({ isRetired: true, paid: 1_000_000_000n });
  });
});

describe("The list of nodes", () => {
  it("has a row for each node, in the order of registration, and no sign of life of retired ones", async () => {
    const { market, run } = await marketWithRun({ nodes: [otherNode] });
    await run.claim({ at: 100 });
    await market.nodes.connect(owner).retire(node);
    await market.nodes.connect(otherNode).announce("0x");
    expect(await market.nodes.list(0, 2)).to.deep.equal([
      [node.address, 0n, 0n],
      [otherNode.address, BigInt(await now()), 100_000_000n],
    ]);
  });

  it("ends where the nodes end", async () => {
    const { nodes } = await loadFixture(busyMarket);
    const addresses = async (first: number, count: number) =>
      (await nodes.list(first, count)).map((row) => row.node);
    expect(await addresses(0, 1)).to.deep.equal([node.address]);
    expect(await addresses(1, 5000)).to.deep.equal([otherNode.address]);
    expect(await addresses(2, 1)).to.deep.equal([]);
    expect(await addresses(9, 1)).to.deep.equal([]);
  });

  it("takes the pay of nodes from the task registry only", async () => {
    const { nodes } = await loadFixture(busyMarket);
    await expect(nodes.connect(owner).recordPay(node, 1))
      .to.be.revertedWithCustomError(nodes, "NotTaskRegistry")
      .withArgs(owner);
  });
});
