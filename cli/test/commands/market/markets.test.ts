import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import { checkNode, loadConfig } from "@dekuper/node";
import { bytesToHex, parseEther } from "viem";
import { freePort } from "../../../../devnet/market/src/ports.ts";
import { deployMarket, type TestAccount } from "../../../../packages/client/test/chain.ts";
import { scratchFolder, writeFiles } from "../../../../packages/protocol/test/scratch.ts";
import { runHere } from "../../../../test/kit/in-process.ts";
import { checkContracts } from "../../../src/commands/node/contracts-check.ts";
import { MarketFixture } from "../../market-fixture.ts";

describe("dekuper market", () => {
  const fixture = new MarketFixture();
  fixture.attach({ deposit: 0 });

  /** A user without a local market. */
  function aUser() {
    const stateDir = scratchFolder();
    const run = (args: string[], as?: TestAccount) =>
      runHere(args, { stateDir, env: as && { DEKUPER_KEY: bytesToHex(as.key.reveal()) } });
    const joinWith = (change: object, ...more: string[]) => {
      const { burnerKey: _, ...network } = fixture.market.network;
      writeFiles(stateDir, {
        "given.json": JSON.stringify({ ...network, name: "labs", local: false, ...change }),
      });
      return run(["market", "join", join(stateDir, "given.json"), ...more]);
    };
    return { run, joinWith };
  }

  it("joins by URL, says who gets the fee, and uses the first market from then on", async (t) => {
    const server = createServer(({ url }, response) => {
      response.statusCode = url === "/network.json" ? 200 : 404;
      response.end(JSON.stringify({ ...fixture.market.network, name: "labs", local: false }));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const site = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { run } = aUser();
    assert.match((await run(["market", "join", `${site}/other.json`])).stderr, /the server answers 404/);
    const { stdout } = await run(["market", "join", `${site}/network.json`]);
    const { feeRecipient } = await fixture.market.deployer.market.inspect();
    assert.match(stdout, new RegExp(`^fee +1 %, to ${feeRecipient}$`, "m"));
    assert.equal((await run(["account", "--json"])).json().network, "labs");
  });

  const chain = { name: "Campus", coin: "CAM", explorer: "https://scan.test" };

  it("names the file's chain, coin and explorer to a new member", async () => {
    const { run, joinWith } = aUser();
    assert.match((await joinWith({ chain })).stdout, /^market +labs on Campus \(chain 31337\)$/m);
    assert.match((await run(["market", "list"])).stdout, /^labs +Campus /m);
    const { stdout } = await run(["account"]);
    assert.match(stdout, /^gas +0 CAM for transactions\nexplorer +https:\/\/scan.test\/address\/0x\w{40}$/m);
    assert.match(stdout, /send dUSD and [\d.]+ CAM for gas to\n0x\w{40} on Campus\./);
  });

  it("names the coin that a new node lacks, in its status and its doctor, and that amount is enough", async () => {
    const node = `0x${"2".repeat(40)}` as const;
    const settings = {
      ...{
        network: { ...fixture.market.network, chain },
        stateDir: ".",
        keystore: "key.json",
        provider: "Test",
      },
      ...{ owner: node, rates: { vCpuHour: 1 }, httpPort: await freePort() },
      ...{ listen: ["/ip4/127.0.0.1/tcp/0"], partsPort: 0, links: { host: "127.0.0.1", port: 0 } },
      agentImage: `registry.example/agent@sha256:${"2".repeat(64)}`,
    };
    const files = { "node.yaml": JSON.stringify(settings), "key.json": JSON.stringify({ address: node }) };
    const config = join(scratchFolder(files), "node.yaml");
    const advice = new RegExp(`Send ([\\d.]+) CAM to ${node} on Campus`);
    const status = async () => (await aUser().run(["node", "status", "--config", config])).stdout;
    const gasCheck = async () => (await checkNode(loadConfig(config, {}))).at(-1);
    assert.match((await gasCheck())?.hint ?? "", advice);
    const [, amount = ""] = advice.exec(await status()) ?? assert.fail(await status());
    await fixture.market.deployer.market.deposit(0n, { to: node, coin: parseEther(amount) });
    assert.doesNotMatch(await status(), /Send/);
    assert.equal((await gasCheck())?.ok, true);
  });

  it("fails a node's doctor unless Dekuper's code created the contracts", async () => {
    const { network, rpcUrl } = fixture.market;
    const detail = "Dekuper's own code created them";
    assert.deepEqual(await checkContracts(network), { check: "contracts", ok: true, detail });
    const { deploymentBlock, deploymentBlockHash } = (await deployMarket(rpcUrl, "Credits")).deployment;
    const deployment = { ...network.deployment, deploymentBlock, deploymentBlockHash };
    const found = await checkContracts({ ...network, deployment });
    assert.equal(found.ok, false);
    assert.match(
      `${found.detail}. ${found.hint}`,
      /did not create its contracts in block \d+\. Sell nothing/,
    );
  });

  it("keeps markets by name, and never lets a file replace another market", async () => {
    const { run, joinWith } = aUser();
    const { deployment } = await deployMarket(fixture.market.rpcUrl, "Credits");
    await joinWith({});
    assert.match((await joinWith({ deployment })).stderr, /You have joined another market called labs/);
    await joinWith({ deployment }, "--name", "barter");
    await joinWith({ providers: [fixture.node.address] });
    assert.match((await joinWith({})).stderr, /labs is a closed market, and this file lets anybody/);
    assert.match(
      (await run(["market", "list"])).stdout,
      /^barter +31337 +anybody *\nlabs +31337 +1 listed +yes$/m,
    );
    assert.match(
      (await run(["market", "use", "lab"])).stderr,
      /no market called lab\..*There is barter, labs/s,
    );
    await run(["market", "use", "barter"]);
    assert.match((await run(["account"])).stdout, /^network +barter.*\nbalance +0 credits/m);
  });

  it("refuses a wrong file, and remembers nothing of it", async () => {
    const { run, joinWith } = aUser();
    const { deployment, burnerKey } = fixture.market.network;
    const onBase = { deployment: { ...deployment, chainId: 8453 } };
    for (const [change, words] of [
      [{ ...onBase, burnerKey }, /brings a key of its own/],
      [{ ...onBase, local: true }, /calls itself local/],
      [onBase, /serves chain 31337/],
      [{ name: "../../key" }, /cannot be called/],
      [{ deployment: { ...deployment, paymentEscrow: deployment.token } }, /is no paymentEscrow/],
      [{ deployment: { ...deployment, allowanceRegistry: deployment.token } }, /is no allowanceRegistry/],
    ] as const)
      assert.match((await joinWith(change)).stderr, words);
    assert.match(
      (await run(["market", "join", "http://market.invalid/network.json"])).stderr,
      /without https/,
    );
    assert.deepEqual((await run(["market", "list", "--json"])).json(), []);
  });

  it("takes a file that adds the allowance registry, but none that drops it", async () => {
    const { joinWith } = aUser();
    const older = { deployment: { ...fixture.market.network.deployment, allowanceRegistry: undefined } };
    assert.deepEqual([(await joinWith(older)).code, (await joinWith({})).code], [0, 0]);
    assert.match((await joinWith(older)).stderr, /lacks the allowance registry/);
  });

  it("takes a file that adds endorsements as the same market, and asks before its endorsers change", async () => {
    const { run, joinWith } = aUser();
    const { network, deployer } = fixture.market;
    const older = { deployment: { ...network.deployment, endorsementRegistry: undefined } };
    const endorsers = [{ address: deployer.address, name: "North" }];
    assert.match((await joinWith({ ...older, endorsers })).stderr, /no\s+endorsement\s+registry/);
    await joinWith(older);
    const account = (await run(["account", "--json"])).json();
    assert.match((await joinWith({ endorsers })).stdout, /^endorser +0x\w{40} \(North\)$/m);
    assert.deepEqual((await run(["account", "--json"])).json(), account);
    for (const [change, words] of [
      [older, /lacks the endorsement registry/],
      [{}, /drops the endorsers/],
      [{ endorsers: [{ address: account.address }] }, /endorses\s+them/],
    ] as const) {
      const { code, stderr } = await joinWith(change);
      assert.notEqual(code, 0);
      assert.match(stderr, words);
    }
  });

  it("lets the founder alone issue credits, into a member's balance", async () => {
    const { run, joinWith } = aUser();
    const { deployer } = fixture.market;
    await joinWith({ deployment: (await deployMarket(fixture.market.rpcUrl, "Credits")).deployment });
    const { address } = (await run(["account", "--json"])).json<{ address: string }>();
    const issue = ["market", "issue", "12,5", address, "--coin", ",5", "--yes"];
    assert.match((await run(issue, await fixture.market.account())).stderr, /is not the founder/);
    const mistyped = "0x8715024D00fDbE842cEB6C975036883B0eE5337f";
    assert.match((await run(issue.with(3, mistyped), deployer)).stderr, /wrong checksum/);
    assert.match(
      (await run(issue.with(5, "9999999999"), deployer)).stderr,
      /0x\w+ has [\d.]+ ETH, and needs 10000000000 ETH/,
    );
    await run(issue, deployer);
    assert.partialDeepStrictEqual((await run(["account", "--json"])).json(), {
      free: "12500000",
      coin: "500000000000000000",
    });
  });

  it("hands a node and the fee to successors", async () => {
    const { run, joinWith } = aUser();
    await joinWith({});
    const [{ deployer }, node, heir] = [fixture.market, fixture.node.address, await fixture.market.account()];
    assert.match((await run(["node", "take-over", node], heir)).stderr, /has not named/);
    await run(["node", "successor", node, heir.address, "--yes"], deployer);
    await run(["node", "take-over", node], heir);
    await run(["market", "successor", heir.address, "--yes"], deployer);
    await run(["market", "take-over"], heir);
    const [{ owner }, { feeRecipient }] = [await heir.market.node(node), await heir.market.inspect()];
    assert.deepEqual([owner, feeRecipient], [heir.address, heir.address]);
  });
});
