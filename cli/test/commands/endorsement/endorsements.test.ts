import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { encodeNodeOffer, nodeRegistryAbi, registryPublicKey } from "@dekuper/protocol";
import { type Address, bytesToHex } from "viem";
import type { Endorsement } from "../../../../packages/client/src/chain/endorsements.ts";
import { sendAs, startTestChain, type TestAccount } from "../../../../packages/client/test/chain.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { jsonHere, outputHere, type RunOptions, runHere } from "../../../../test/kit/in-process.ts";
import { overlongLines } from "../../screen.ts";

describe("dekuper endorsement", () => {
  let chain: Awaited<ReturnType<typeof startTestChain>>;
  let owner: TestAccount;
  before(async () => {
    chain = await startTestChain();
    owner = await chain.account();
  });
  after(() => chain.stop());

  /** A user whose key is the endorser in their network file. */
  async function anEndorser(change = {}): Promise<RunOptions & TestAccount> {
    const account = await chain.account();
    const endorsers = [{ address: account.address, name: "Vision Lab" }];
    const file = {
      ...chain.network,
      local: true,
      endorsers,
      burnerKey: bytesToHex(account.key.reveal()),
      ...change,
    };
    return { ...account, stateDir: scratchFolder({ "network.json": JSON.stringify(file) }) };
  }
  async function aNode(name = "north", gpuHour = 1_000_000n): Promise<Address> {
    const { key, address } = await chain.account();
    const machines = [
      { gpus: 1, gpuModel: "NVIDIA-L4", vCpus: 4, memoryMiB: 1024, storageMiB: 1024, count: 1 },
    ];
    const offer = encodeNodeOffer({
      name,
      addresses: [],
      isolation: "user-namespace",
      machines,
      rates: { gpuHour, vCpuHour: 1n },
    });
    const nodes = { address: chain.network.deployment.nodeRegistry, abi: nodeRegistryAbi };
    const args = [registryPublicKey(key.account.publicKey), owner.address, offer];
    await sendAs(chain.network, key.account, { ...nodes, functionName: "register", args });
    return address;
  }
  const run = (user: RunOptions, ...args: string[]) => outputHere(user, "endorsement", ...args);
  const listed = async (user: RunOptions, ...args: string[]) =>
    (await jsonHere<{ endorsements: Endorsement[] }>(user, "endorsement", "list", ...args)).endorsements;
  async function refusal(user: RunOptions, ...args: string[]): Promise<string> {
    const { code, stderr } = await runHere(["endorsement", ...args, "--yes"], user);
    assert.notEqual(code, 0);
    return stderr.replace(/\s+/g, " ");
  }

  it("endorses, warns before the expiry, renews with the same note, and revokes", async () => {
    const [lab, node] = [await anEndorser(), await aNode()];
    await run(lab, "add", node, "--for", "90d", "--note", "rack 3");
    assert.match(await run(lab), /node +active until [\d-]+\n {2}"rack 3"\n$/);
    await chain.pass(80 * 86_400);
    const due = await run(lab);
    assert.match(due, /expires in (9d|10d).*1 endorsement will expire soon/s);
    assert.deepEqual(overlongLines(due), []);
    await run(lab, "add", node);
    assert.partialDeepStrictEqual(await listed(lab), [
      { subject: node, status: "active", expiresSoon: false, note: "rack 3" },
    ]);
    await run(lab, "revoke", node, "--note", "stolen\n\x1b[2J");
    assert.match(
      await run(await anEndorser(), "list", "--by", lab.address),
      /revoked on .*\n {2}"stolen\?\?\[2J"/,
    );
  });

  it("renews for a new owner, or turns an account into a node, only if the owner is named", async () => {
    const [lab, node] = [await anEndorser(), await aNode()];
    await run(lab, "add", node, "--member");
    assert.match(await refusal(lab, "add", node), /as an account, and not as a node/);
    await run(lab, "add", node, "--owner", owner.address);
    assert.match(await refusal(lab, "add", node, "--member"), /would end that/);
    await owner.market.nameSuccessor(node, lab.address);
    await lab.market.takeOver(node);
    assert.match(await run(lab), /changed hands/);
    assert.match(await refusal(lab, "add", node), new RegExp(`add --owner ${lab.address}`));
    await run(lab, "add", node, "--owner", lab.address);
    assert.partialDeepStrictEqual(await listed(lab), [
      { kind: "node", status: "active", owner: lab.address },
    ]);
  });

  it("names what is wrong, and sends nothing", async () => {
    const [lab, node] = [await anEndorser(), await aNode()];
    for (const [args, words] of [
      [["add", owner.address], /add --member/],
      [["add", node, "--for", "soon"], /--for: got "soon"/],
      [["add", node, "--for", "40000d"], /100 years/],
      [["add", node, "--note", "é".repeat(65)], /130 bytes/],
      [["add", node, "--owner", lab.address], /belongs to another owner/],
      [["revoke", node], /has never endorsed/],
    ] as const)
      assert.match(await refusal(lab, ...args), words);
    assert.notEqual((await runHere(["endorsement", "add", node], lab)).code, 0);
    assert.deepEqual(await listed(lab), []);
  });

  it("shows the user's endorsers with the offers, and keeps a stranger's word apart", async () => {
    const [lab, dear, cheap] = [
      await anEndorser(),
      await aNode("dear", 9_000_000n),
      await aNode("cheap", 1n),
    ];
    for (const name of ["second", "third"]) await aNode(name);
    for (const node of [dear, cheap])
      await owner.market.endorsements.endorseNode(node, { owner: owner.address });
    await run(lab, "add", dear);
    for (const command of [["gpus"], ["node", "status", "all"]]) {
      const table = await outputHere(lab, ...command);
      assert.match(table, /dear .* Vision Lab/);
      assert.match(table, /cheap .* -$/m);
    }
    assert.match(await outputHere(lab, "market", "show", dear), /^endorsed +by Vision Lab until/m);
    assert.match(await outputHere(lab, "node", "status", cheap), /^endorsed +by none of your endorsers/m);
    assert.match(await run(lab, "list", dear), new RegExp(`${lab.address} .*\n${owner.address}\\*`));
    await outputHere(lab, "trust", "add", "--endorser", owner.address);
    await run(lab, "revoke", dear);
    const { endorsedBy } = await jsonHere<{ endorsedBy: { address: Address }[] }>(
      lab,
      "market",
      "show",
      dear,
    );
    assert.deepEqual(
      endorsedBy.map(({ address }) => address),
      [owner.address],
    );
  });

  it("still lists offers while the registry is unreadable, and says so", async () => {
    await aNode();
    const lab = await anEndorser({
      deployment: { ...chain.network.deployment, endorsementRegistry: owner.address },
    });
    const { stdout, stderr } = await runHere(["gpus"], lab);
    assert.match(stdout, / unknown /);
    assert.match(stderr, /endorsements cannot be read/);
    assert.match(await refusal(lab, "list"), /no contract at/);
  });
});
