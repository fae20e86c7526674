import { MAX_LEASES } from "@dekuper/protocol";
import { expect } from "chai";
import hre from "hardhat";
import {
  account,
  consumer,
  DOLLAR,
  ethers,
  HOUR,
  loadFixture,
  networkHelpers,
  node,
  now,
  owner,
} from "./chain.ts";
import { measureLife } from "./gas.ts";
import { busyMarket } from "./market.ts";

/** The most gas that a transaction may use on Ethereum (EIP-7825). */
const TRANSACTION_LIMIT = 2n ** 24n;
/** The most gas that public RPCs spend on one read. */
const READ_LIMIT = 50_000_000;
const ROWS = 5000;

/** The storage of a node registry with the addresses from 1 to `count`, each seen and paid once. */
function registryOf(count: number): Record<string, string> {
  const word = (value: bigint | number) => ethers.toBeHex(value, 32);
  const [mappingSlot, listSlot] = [word(0), word(1)];
  const storage = { [listSlot]: word(count) };
  const firstRow = BigInt(ethers.keccak256(listSlot));
  for (let address = 1n; address <= count; address++) {
    const node = BigInt(ethers.keccak256(ethers.concat([word(address), mappingSlot])));
    storage[word(firstRow + address - 1n)] = word(address);
    storage[word(node)] = word((1n << 168n) | address);
    storage[word(node + 1n)] = word(1);
  }
  return storage;
}

describe("Gas", () => {
  it("of a life with one claim is below 400,000", async () => {
    expect(await measureLife()).to.be.below(400_000);
  });

  it("of an endorsement is below 160,000, and strangers cannot raise that of reading it", async () => {
    const { nodes } = await loadFixture(busyMarket);
    const registry = await ethers.deployContract("EndorsementRegistry", [nodes]);
    const expiry = (await now()) + HOUR;
    const endorse = async (note = "", by = consumer) =>
      (await (await registry.connect(by).endorseNode(node, owner, expiry, note)).wait())?.gasUsed;
    expect(await endorse()).to.be.below(160_000);
    expect(await endorse()).to.be.below(50_000);
    await endorse("n".repeat(128));
    const reading = (subjects = [node]) => registry.read.estimateGas(consumer, subjects);
    const alone = await reading();
    // Clients read 200 rows at a time.
    expect(200n * (alone - (await reading([])))).to.be.below(READ_LIMIT / 5);
    for (const index of [4, 5, 6]) await endorse("spam", account(index));
    expect(await reading()).to.equal(alone);
  });

  it("of an order for 64 nodes is below EIP-7825's 16.7 million", async () => {
    const market = await loadFixture(busyMarket);
    const nodes = Array.from({ length: MAX_LEASES }, (_, index) => account(100 + index));
    for (const { address } of nodes) await networkHelpers.setBalance(address, 10n ** 18n);
    for (const node of nodes) await market.register(node);
    const run = await market.hire({ nodes, ratePerHour: 16n * DOLLAR });
    expect(run.gasUsed).to.be.below(TRANSACTION_LIMIT);
    const indexes = nodes.map((_, index) => index);
    const stopped = await (await run.stop({ at: HOUR / 2, indexes })).wait();
    expect(stopped?.gasUsed).to.be.below(TRANSACTION_LIMIT);
  });

  it("of a list with thousands of registrations without a node behind them fits into one read", async () => {
    // Reads may use more gas than transactions, which the simulated chain allows before EIP-7825 only.
    const { ethers } = await hre.network.create({ override: { transactionGasCap: false } });
    const nodes = await ethers.deployContract("NodeRegistry");
    const to = await nodes.getAddress();
    const data = nodes.interface.encodeFunctionData("list", [0, ROWS]);
    const call = { to, data, gas: ethers.toQuantity(READ_LIMIT) };
    const overrides = { [to]: { stateDiff: registryOf(ROWS) } };
    const answer: string = await ethers.provider.send("eth_call", [call, "latest", overrides]);
    // The array's offset and length, then the words of each row.
    const words = answer.slice(2).match(/.{64}/g) ?? [];
    expect(words.length).to.equal(2 + 3 * ROWS);
    expect(words.slice(-3).map((word) => BigInt(`0x${word}`))).to.deep.equal([BigInt(ROWS), 1n, 1n]);
  });
});
