/** `npm run deploy` on geth. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { createMarket, parseNetwork } from "@dekuper/client";
import { getContractAddress, parseEther } from "viem";
import { RULES } from "../../devnet/market/src/geth.ts";
import { freshAccount } from "../../devnet/market/src/state.ts";
import { withoutRegistry } from "../../packages/client/test/allowance-fixture.ts";
import { chargeL1Fee, deployMarket, startTestChain } from "../../packages/client/test/chain.ts";
import { startPublicRpc } from "../../packages/client/test/public-rpc.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { mergeEndorsers, readFounding } from "../../scripts/founding/options.ts";
import type { Verification } from "../../scripts/founding/verification.ts";
import { Program } from "../kit/program.ts";
import { startChain } from "./public-chain.ts";

const geth = await startChain({ after } as never);

async function aFounder(coin = parseEther("1")) {
  const { address, privateKey } = freshAccount();
  if (coin > 0n) await geth.fund(address, coin);
  const folder = scratchFolder();
  const deploy = async (args: readonly string[], env = {}) => {
    const run = new Program(
      process.execPath,
      ["scripts/found-market.ts", "--name", "labs", "--to", folder, ...args],
      {
        env: { DEKUPER_DEPLOYER_KEY: privateKey, ...env },
      },
    );
    return { code: await run.ended, said: run.stdout() + run.stderr() };
  };
  const read = (name: string) => readFileSync(join(folder, name), "utf8");
  return { address, folder, deploy, read, network: () => parseNetwork(JSON.parse(read("network.json"))) };
}

describe("npm run deploy", { concurrency: 2 }, () => {
  for (const [words, spoil] of [
    [
      "refuses the second transaction",
      (sends: () => number) => ({
        isLimited: (method: string) => method === "eth_sendRawTransaction" && sends() > 1,
      }),
    ],
    [
      "loses the answer to the second transaction",
      (sends: () => number) => ({
        losesAnswer: (method: string) => method === "eth_sendRawTransaction" && sends() > 1,
      }),
    ],
  ] as const)
    it(`goes on with the same token after the RPC ${words}`, async (t) => {
      const { address, folder, deploy, read, network } = await aFounder();
      const own = await startPublicRpc(t, geth.rpcUrl);
      Object.assign(
        own.limits,
        spoil(() => own.count("eth_sendRawTransaction")),
      );
      const args = ["--rpc-url", geth.rpcUrl, "--credits"];
      const failed = await deploy(args, { DEKUPER_RPC_URL: `${own.url}/secret` });
      assert.equal(failed.code, 1, failed.said);
      assert.match(failed.said, /The same command goes on/);
      assert.ok(!failed.said.includes("secret") && !existsSync(join(folder, "network.json")));
      const again = await deploy(args);
      assert.equal(again.code, 0, again.said);
      const market = createMarket({ network: network() });
      assert.equal(network().deployment.token, getContractAddress({ from: address, nonce: 0n }));
      assert.equal(await market.publicClient.getTransactionCount({ address }), 4);
      assert.partialDeepStrictEqual(await market.inspect(), {
        issuer: address,
        feeBps: 0,
        isCreationChecked: true,
      });
      assert.ok(!read("network.json").includes("secret"));
    });

  for (const rules of RULES)
    it(`needs no more coin than it advises under the rules of ${rules}, at an RPC that caps estimates at 25 million gas`, async (t) => {
      const capped = await startChain(t, { rules, gasCap: 25_000_000 });
      const { address, deploy, network } = await aFounder(0n);
      const args = ["--rpc-url", capped.rpcUrl, "--credits", "--chain-name", "Campus", "--coin", "CAM"];
      const { said } = await deploy(args);
      const [, amount = ""] =
        new RegExp(`Send ([\\d.]+) CAM to\\s+${address}\\s+on\\s+Campus`).exec(said) ?? assert.fail(said);
      await capped.fund(address, parseEther(amount));
      const founded = await deploy(args);
      assert.equal(founded.code, 0, founded.said);
      assert.match(founded.said, /labs on Campus \(chain 1337\)/);
      assert.deepEqual(network().chain, { name: "Campus", coin: "CAM" });
      const { publicClient } = createMarket({ network: network() });
      const { transactions } = await publicClient.getBlock({
        blockHash: network().deployment.deploymentBlockHash,
        includeTransactions: true,
      });
      const { hash, gas } = transactions[0] ?? assert.fail();
      const { gasUsed } = await publicClient.getTransactionReceipt({ hash });
      assert.ok(gas < (gasUsed * 5n) / 4n, `the limit was ${gas} for ${gasUsed}`);
    });

  it("adds the allowance registry to an existing market once, with any key", async (t) => {
    const chain = await startTestChain();
    t.after(() => chain.stop());
    const { address, folder, deploy, read, network } = await aFounder(0n);
    const add = async () => (await deploy(["--add-allowance-registry"])).said;
    assert.match(await add(), /does\s+not\s+exist/);
    writeFileSync(join(folder, "network.json"), JSON.stringify(withoutRegistry(chain.network)));
    const before = network().deployment;
    await chain.control.setBalance({ address, value: parseEther("1") });
    assert.match(await add(), /Added the allowance registry/);
    assert.match(await add(), /nothing was deployed/);
    const allowanceRegistry = getContractAddress({ from: address, nonce: 0n });
    const allowanceRegistryBlock = Number(
      await chain.deployer.market.publicClient.getBlockNumber({ cacheTime: 0 }),
    );
    assert.deepEqual(network().deployment, { ...before, allowanceRegistry, allowanceRegistryBlock });
    assert.partialDeepStrictEqual(JSON.parse(read("verification/contracts.json")), [
      { address: allowanceRegistry },
    ]);
  });

  it("adds the endorsement registry and an endorser to a market of 0.1.0, and changes nothing else", async (t) => {
    const chain = await startTestChain(undefined, { isReleased: true });
    t.after(() => chain.stop());
    const { address, folder, deploy, read, network } = await aFounder(0n);
    writeFileSync(join(folder, "network.json"), JSON.stringify(chain.network));
    const before = network().deployment;
    await chain.control.setBalance({ address, value: parseEther("1") });
    assert.match((await deploy(["--endorser", address])).said, /--add-endorsement-registry/);
    const add = async (endorser: string) =>
      (await deploy(["--add-endorsement-registry", "--endorser", endorser])).said;
    assert.match(await add(`${address}=Vision Lab`), /Added the endorsement registry/);
    assert.match(await add(address), /nothing was deployed/);
    const endorsementRegistry = getContractAddress({ from: address, nonce: 0n });
    const endorsementRegistryBlock = Number((await chain.deployer.market.head()).number);
    assert.deepEqual(network().deployment, { ...before, endorsementRegistry, endorsementRegistryBlock });
    assert.deepEqual(network().endorsers, [{ address, name: "Vision Lab" }]);
    assert.partialDeepStrictEqual(JSON.parse(read("verification/contracts.json")), [
      { address: endorsementRegistry },
    ]);
  });

  it("asks for a rollup's L1 fee too", async (t) => {
    const rollup = await startTestChain();
    t.after(() => rollup.stop());
    await chargeL1Fee(rollup, parseEther("1"));
    const { said } = await (await aFounder(0n)).deploy(["--rpc-url", rollup.rpcUrl, "--credits"]);
    assert.match(said, /needs 8.1 ETH/);
  });

  it("founds a market with a given token, whose sources compile to what it has sent, and keeps its terms", async () => {
    const { deploy, read, network } = await aFounder();
    const { token } = (await deployMarket(geth.rpcUrl, "test/UsdcLike")).deployment;
    const recipient = freshAccount().address;
    const founded = await deploy([
      "--rpc-url",
      geth.rpcUrl,
      "--token",
      token,
      "--fee",
      "2.5",
      "--fee-recipient",
      recipient,
      "--endorser",
      recipient,
    ]);
    assert.deepEqual(network().endorsers, [{ address: recipient }]);
    assert.match(founded.said, new RegExp(`2.5 %, to ${recipient}`));
    assert.deepEqual(Object.keys(network().images), ["busybox", "torch"]);

    const [tasks, ...others] = JSON.parse(read("verification/contracts.json")) as Verification[];
    assert.equal(others.length, 4);
    const solc = createRequire(import.meta.url)("solc");
    assert.ok(tasks && `v${solc.version()}`.startsWith(tasks.compiler));
    const [source = "", name = ""] = tasks.contract.split(":");
    const { object } = JSON.parse(solc.compile(read(`verification/${tasks.input}`))).contracts[source][name]
      .evm.bytecode;
    const { transactions } = await createMarket({ network: network() }).publicClient.getBlock({
      blockNumber: BigInt(network().deployment.deploymentBlock),
      includeTransactions: true,
    });
    assert.ok(
      transactions.some(({ input }) => input === `0x${object}${tasks.constructorArguments.slice(2)}`),
    );

    const changed = await deploy(["--fee", "1"]);
    assert.equal(changed.code, 2);
    assert.match(changed.said, /another token or fee, and contracts never change/);
  });

  it("names what is wrong before it sends anything", async () => {
    const { deploy } = await aFounder();
    const rpc = ["--rpc-url", geth.rpcUrl];
    const poor = freshAccount();
    await geth.fund(poor.address, 1_000n);
    for (const [args, words, env] of [
      [
        [...rpc, "--credits"],
        /^.{0,200}has 0\.0+1 ETH, and needs(?=.*on chain 1337).{0,200}$/s,
        { DEKUPER_DEPLOYER_KEY: poor.privateKey },
      ],
      [["--credits"], /no market yet.*--rpc-url/s],
      [rpc, /Give --token ADDRESS/],
      [[...rpc, "--token", freshAccount().address], /is not a token/],
    ] as const)
      assert.match((await deploy(args, env)).said, words);
  });

  it("names the option that is mistyped", () => {
    for (const [args, words] of [
      [["--endorser", "North"], /--endorser: got "North"/],
      [["--endorser", `${freshAccount().address}=`], /--endorser: expected a name/],
      [["--fee", "6"], /from 0 to 5/],
      [["--image", "torch=pytorch:latest"], /expected NAME=HOST/],
    ] as const)
      assert.throws(() => mergeEndorsers(readFounding(["--name", "labs", ...args], "/").endorsers), words);
  });
});
