import { registryPublicKey } from "@dekuper/protocol";
import { expect } from "chai";
import type { HDNodeWallet } from "ethers";
import type { Hex } from "viem";
import { MAX_NOTE_BYTES } from "../../packages/client/src/chain/endorsements.ts";
import released from "../../packages/client/test/fixtures/contracts-0.1.0.json" with { type: "json" };
import type { EndorsementRegistry, NodeRegistry } from "../../types/ethers-contracts/index.ts";
import {
  account,
  DAY,
  ethers,
  deployer as lab,
  loadFixture,
  networkHelpers,
  nextBlockAt,
  node,
  now,
  otherNode,
  owner,
  stranger,
} from "./chain.ts";

const [buyer, member] = [account(5), account(6)];
const STATUSES = ["none", "active", "revoked", "retired", "changed hands", "expired"];

describe("EndorsementRegistry", () => {
  let registry: EndorsementRegistry;
  let nodes: NodeRegistry;
  let expiry: number;
  const register = (which: HDNodeWallet, at = nodes) =>
    at.connect(which).register(registryPublicKey(which.signingKey.publicKey as Hex), owner, "0x");
  async function deploy(): Promise<[NodeRegistry, EndorsementRegistry]> {
    const deployed = await ethers.deployContract("NodeRegistry");
    for (const which of [node, otherNode]) await register(which, deployed);
    return [deployed, await ethers.deployContract("EndorsementRegistry", [deployed])];
  }
  beforeEach(async () => {
    [nodes, registry] = await loadFixture(deploy);
    expiry = (await now()) + DAY;
  });

  const endorse = (of = owner, note = "") => registry.endorseNode(node, of, expiry, note);
  const rowOf = async (subject = node, by = lab) => (await registry.read(by, [subject]))[0];
  const statusOf = async (subject = node, by = lab) => STATUSES[Number((await rowOf(subject, by))?.status)];
  async function handOver(from: HDNodeWallet, to: HDNodeWallet): Promise<void> {
    await nodes.connect(from).nameSuccessor(node, to);
    await nodes.connect(to).takeOver(node);
  }
  const refuses = (call: Promise<unknown>, error: string, ...values: unknown[]) =>
    expect(call)
      .to.be.revertedWithCustomError(registry, error)
      .withArgs(...values);

  it("records an endorsement for its endorser and its node alone", async () => {
    await expect(endorse(owner, "rack 3"))
      .to.emit(registry, "Endorsed")
      .withArgs(lab, node, owner, expiry, "rack 3");
    expect(await registry.read(lab, [otherNode, node])).to.deep.equal([
      [lab.address, otherNode.address, 0, [ethers.ZeroAddress, 0, 0, false, ""]],
      [lab.address, node.address, 1, [owner.address, expiry, await now(), false, "rack 3"]],
    ]);
    expect(await statusOf(node, stranger)).to.equal("none");
  });

  it("expires to the second, and can then be renewed", async () => {
    await endorse();
    await networkHelpers.time.increaseTo(expiry - 1);
    expect(await statusOf()).to.equal("active");
    await networkHelpers.time.increaseTo(expiry);
    expect(await statusOf()).to.equal("expired");
    expiry += DAY;
    await endorse();
    expect(await statusOf()).to.equal("active");
  });

  it("refuses an expiry that is not in the future", async () => {
    await nextBlockAt(expiry);
    await refuses(endorse(), "ExpiryPassed", expiry);
  });

  it("lets only the endorser revoke, and endorse again", async () => {
    await endorse();
    await refuses(registry.connect(stranger).revoke(node, ""), "NotEndorsed", node);
    await expect(registry.revoke(node, "stolen")).to.emit(registry, "Revoked").withArgs(lab, node, "stolen");
    expect((await rowOf())?.entry).to.deep.equal([owner.address, expiry, await now(), true, "stolen"]);
    expect(await statusOf()).to.equal("revoked");
    await endorse();
    expect(await statusOf()).to.equal("active");
  });

  it("ends when the node changes hands, even if it returns", async () => {
    await endorse();
    await nodes.connect(owner).nameSuccessor(node, buyer);
    expect(await statusOf()).to.equal("active");
    await handOver(owner, buyer);
    expect(await statusOf()).to.equal("changed hands");
    await handOver(buyer, owner);
    expect(await statusOf()).to.equal("changed hands");
    await refuses(endorse(), "ReturnedToOwner", node, owner);
    await handOver(owner, member);
    await endorse(member);
    expect(await statusOf()).to.equal("active");
  });

  it("refuses if the node was sold after the endorser had read its owner", async () => {
    await handOver(owner, buyer);
    await refuses(endorse(owner), "OtherOwner", node, buyer);
  });

  it("refuses retired and unknown nodes", async () => {
    await nodes.connect(owner).retire(node);
    for (const call of [endorse, () => registry.endorseNode(member, ethers.ZeroAddress, expiry, "")])
      await expect(call()).to.be.revertedWithCustomError(nodes, "UnknownNode");
  });

  it("reports the gravest reason if several have ended an endorsement", async () => {
    await endorse();
    await networkHelpers.time.increaseTo(expiry);
    await handOver(owner, buyer);
    expect(await statusOf()).to.equal("changed hands");
    await nodes.connect(buyer).retire(node);
    expect(await statusOf()).to.equal("retired");
    await registry.revoke(node, "");
    expect(await statusOf()).to.equal("revoked");
  });

  it("keeps an endorsed account an account after it has registered as a node", async () => {
    await registry.endorseAccount(member, expiry, "Ada");
    expect(await statusOf(member)).to.equal("active");
    await register(member);
    expect([await statusOf(member), (await rowOf(member))?.entry.owner]).to.deep.equal([
      "active",
      ethers.ZeroAddress,
    ]);
  });

  it("limits notes to the length that clients check", async () => {
    const longest = "n".repeat(MAX_NOTE_BYTES);
    await endorse(owner, longest);
    await refuses(endorse(owner, `${longest}n`), "NoteTooLong", 129, 128);
    await refuses(registry.revoke(node, `${longest}n`), "NoteTooLong", 129, 128);
  });

  it("lists each entry once by endorser and by subject, in pages", async () => {
    const all = [lab, member, stranger];
    for (const one of [...all, member]) {
      await registry.endorseAccount(one, expiry, "");
      await registry.connect(one).endorseAccount(lab, expiry, "");
    }
    for (const [first, count] of [
      [0, 9],
      [0, 2],
      [1, 2],
      [3, 1],
      [9, 1],
    ] as const) {
      const expected = [all.slice(first, first + count).map(({ address }) => address), 3];
      const by = await registry.listByEndorser(lab, first, count);
      const about = await registry.listBySubject(lab, first, count);
      expect([by.rows.map(({ subject }) => subject), by.total]).to.deep.equal(expected);
      expect([about.rows.map(({ endorser }) => endorser), about.total]).to.deep.equal(expected);
    }
  });

  it("works with the node registry of release 0.1.0, which has no successors", async () => {
    const { abi, bytecode } = released.TaskRegistry;
    const token = await ethers.deployContract("DemoDollar");
    const tasks = await (await ethers.getContractFactory(abi, bytecode)).deploy(token, lab, 0);
    nodes = await ethers.getContractAt("NodeRegistry", await tasks.getFunction("nodes")());
    registry = await ethers.deployContract("EndorsementRegistry", [nodes]);
    await register(node);
    await endorse();
    expect(await statusOf()).to.equal("active");
    await nodes.connect(owner).retire(node);
    expect(await statusOf()).to.equal("retired");
  });

  it("accepts no money", async () => {
    await expect(lab.sendTransaction({ to: registry, value: 1 })).to.revert(ethers);
  });
});
