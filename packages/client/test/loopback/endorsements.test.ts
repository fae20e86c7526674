import assert from "node:assert/strict";
import { after, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { endorsementRegistryAbi, nodeRegistryAbi, registryPublicKey } from "@dekuper/protocol";
import { type Address, concat, encodeFunctionData, getAddress, size, toHex } from "viem";
import { rpc } from "../../../../devnet/market/src/chain.ts";
import type { Market } from "../../src/chain/market.ts";
import { walletClientOf } from "../../src/chain/network-client.ts";
import { deployEndorsementRegistry, sendAs, startTestChain, type TestAccount } from "../chain.ts";
import { startPublicRpc } from "../public-rpc.ts";

const chain = await startTestChain();
after(() => chain.stop());
const { network } = chain;
const registry = network.deployment.endorsementRegistry ?? assert.fail();
const [lab, owner] = [await chain.account(), await chain.account()];
const { endorsements } = lab.market;

async function register({ key, address }: TestAccount): Promise<Address> {
  const args = [registryPublicKey(key.account.publicKey), owner.address, "0x"];
  const nodes = { address: network.deployment.nodeRegistry, abi: nodeRegistryAbi };
  await sendAs(network, key.account, { ...nodes, functionName: "register", args });
  return address;
}
async function endorsedNode(seconds?: number): Promise<Address> {
  const node = await register(await chain.account());
  await endorsements.endorseNode(node, { owner: owner.address, seconds });
  return node;
}
const marketWith = (change: object): Market =>
  createMarket({ network: { ...network, deployment: { ...network.deployment, ...change } } });
const addresses = (count: number): Address[] =>
  Array.from({ length: count }, (_, at) => getAddress(toHex(0x1000 + at, { size: 20 })));

it("says at once why an endorsement has ended, by the chain's time", async () => {
  await chain.pass(2 * 365 * 86_400);
  const nodes = [
    await endorsedNode(),
    await endorsedNode(),
    await endorsedNode(),
    await endorsedNode(3_600),
  ] as const;
  const [revoked, retired, sold] = nodes;
  const statuses = async () =>
    (await endorsements.ofNodes(nodes, [lab.address, owner.address])).map(({ status }) => status);
  assert.deepEqual(await statuses(), ["active", "active", "active", "active"]);
  await endorsements.revoke(revoked);
  await owner.market.retire(retired);
  await owner.market.nameSuccessor(sold, lab.address);
  await lab.market.takeOver(sold);
  await chain.pass(3_600);
  assert.deepEqual(await statuses(), ["revoked", "retired", "changed-hands", "expired"]);
  await assert.rejects(endorsements.endorseNode(sold, { owner: owner.address }), {
    code: "WRONG_STATE",
    message: /belongs to another owner/,
  });
  await assert.rejects(owner.market.endorsements.revoke(sold), { code: "NOT_FOUND" });
});

it("does not take an endorsed account for an endorsed node, or the other way round", async () => {
  const member = await chain.account();
  await endorsements.endorseAccount(member.address);
  const both = [await register(member), await endorsedNode()];
  const found = await Promise.all(
    [endorsements.ofAccounts, endorsements.ofNodes].map((read) => read(both, [lab.address])),
  );
  assert.deepEqual(
    found.map((list) => list.map(({ subject }) => subject)),
    [[both[0]], [both[1]]],
  );
});

it("needs one call for an endorser, however many nodes strangers register", async (t) => {
  const node = await endorsedNode();
  const counted = await startPublicRpc(t, chain.rpcUrl);
  const market = createMarket({ network: { ...network, rpcUrls: [counted.url] } });
  const found = await market.endorsements.ofNodes(
    [...addresses(1_000), node.toLowerCase() as Address],
    [lab.address],
  );
  assert.deepEqual([found.map(({ subject }) => subject), counted.count("eth_call")], [[node], 1]);
});

it("reads a list that is longer than a page", async () => {
  const from = chain.deployer.address;
  const members = addresses(203);
  for (const member of members) {
    const data = encodeFunctionData({
      abi: endorsementRegistryAbi,
      functionName: "endorseAccount",
      args: [member, 2 ** 39, ""],
    });
    await rpc(chain.rpcUrl, "eth_sendTransaction", [{ from, to: registry, data, gas: toHex(1_000_000) }]);
  }
  // This renewal has the last nonce, so all the others are mined when it returns.
  await chain.deployer.market.endorsements.endorseAccount(members[0] as Address);
  const page = await endorsements.by(from);
  assert.deepEqual([page.endorsements.length, page.total], [200, 203]);
  const rest = await endorsements.by(from, { first: 1, count: Infinity });
  assert.deepEqual(
    rest.endorsements.map(({ subject }) => subject),
    members.slice(1),
  );
  for (const asked of [202, 300])
    assert.equal((await endorsements.ofAccounts(addresses(asked), [from])).length, Math.min(asked, 203));
});

it("throws if the registry cannot be read", async () => {
  const read = (market: Market) => market.endorsements.ofNodes([owner.address], [lab.address]);
  await assert.rejects(read(marketWith({ endorsementRegistry: undefined })), { code: "VERSION_UNSUPPORTED" });
  await assert.rejects(read(marketWith({ endorsementRegistry: lab.address })), { code: "CONTRACT_MISSING" });
  await assert.rejects(
    read(marketWith({ endorsementRegistry: network.deployment.token })),
    /read the endorsements/,
  );
});

it("accepts only a registry that has Dekuper's code, began empty, and watches this market's nodes", async () => {
  assert.equal((await lab.market.inspect()).areEndorsementsUnchecked, undefined);
  const { token } = network.deployment;
  await assert.rejects(marketWith({ endorsementRegistry: token }).inspect(), /is no endorsementRegistry/);
  await assert.rejects(
    marketWith(await deployEndorsementRegistry(network, token)).inspect(),
    /its endorsementRegistry has the nodeRegistry/,
  );
  const { publicClient } = lab.market;
  const code = (await publicClient.getCode({ address: registry })) ?? "0x";
  // SSTORE(0, 1), and then return the genuine code, which follows these 14 bytes.
  const data = concat(["0x60015f5561", toHex(size(code), { size: 2 }), "0x80600e5f395ff3", code]);
  const hash = await walletClientOf(network, lab.key.account).sendTransaction({ chain: null, data });
  const { contractAddress, blockNumber } = await publicClient.waitForTransactionReceipt({ hash });
  const preset = { endorsementRegistry: contractAddress, endorsementRegistryBlock: Number(blockNumber) };
  await assert.rejects(marketWith(preset).inspect(), /did not create its endorsement registry/);
});
