import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { CLAIM_SECONDS, type Hex, taskIdOf } from "@dekuper/protocol";
import { bytesToHex, keccak256, parseEther } from "viem";
import { until } from "../../../../oracle/test/until.ts";
import { registerNode } from "../../../../packages/client/test/operator.ts";
import { startPublicRpc } from "../../../../packages/client/test/public-rpc.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { askHere, runHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

const SCRIPT = "echo $((6 * 7)) begun | tee /output/words; sleep 600";
const HOUR = { resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1h" } };

/** Starts a run that nobody follows. */
async function begin(market: MarketFixture, name: string, more = {}, args: string[] = []): Promise<void> {
  const file = await market.task(name, SCRIPT, { ...HOUR, ...more });
  await using run = market.start(["run", file, "--to", join(market.stateDir, name), ...args]);
  await run.until(/42 begun/);
}

describe("dekuper extend", () => {
  const market = new MarketFixture();
  market.attach();
  const extended = async (name: string) =>
    (await market.run(["show", name, "--json"])).json<{ leases: { extendedSeconds?: number }[] }>().leases[0]
      ?.extendedSeconds;

  it("adds time within the budget without a question, and asks before it passes it", async () => {
    await begin(market, "capped", { budget: 0.2 });
    assert.match(
      (await market.run(["extend", "capped", "2h"])).stdout,
      /capped has 2h more.*costs up to 0\.10 dUSD, and the whole run 0\.20 dUSD at most/s,
    );
    const refused = await market.run(["extend", "capped", "4h"]);
    assert.equal(refused.code, 2);
    assert.match(refused.stderr, /could then cost 0\.3\d+ dUSD, and its budget is 0\.20 dUSD.*--yes/s);
    const answering = (keys: string) =>
      askHere(["extend", "capped", "4h"], { ...market, answers: [[/Extend it\?/, keys]] });
    assert.equal((await answering("n\n")).code, 1);
    assert.equal(await extended("capped"), 7_200);
    assert.equal((await answering("y\n")).code, 0);
    assert.match((await market.run(["show", "capped"])).stdout, /^time limit +\S.*\nextended +by 6h$/m);
    assert.match(
      (await market.run(["stop", "capped"])).stdout,
      /dekuper run \S+ --resume --duration 7h --budget 0\.36$/m,
    );
  });

  it("raises the default budget by the added time and its margin, without a question", async () => {
    await begin(market, "plain");
    const added = async () =>
      (await market.run(["extend", "plain", "4h", "--json"])).json<Record<string, string>>();
    const [first, second] = [await added(), await added()];
    assert.deepEqual([second.more, Number(second.atMost) - Number(first.atMost)], ["200000", 400_000]);
    await market.run(["stop", "plain", "--now"]);
  });

  it("of one run, until it is stopped", async (t) => {
    await t.test("asks on another machine, which does not know the budget", async () => {
      await begin(market, "elsewhere");
      const stateDir = scratchFolder({ "network.json": readFileSync(join(market.stateDir, "network.json")) });
      assert.match(
        (await runHere(["extend", "elsewhere", "1h"], { stateDir })).stderr,
        /does not know its budget/,
      );
      assert.equal((await runHere(["extend", "elsewhere", "1h", "--yes"], { stateDir })).code, 0);
    });

    await t.test("refuses a time without a unit, and a run that is stopped", async () => {
      assert.match((await market.run(["extend", "elsewhere", "4"])).stderr, /a unit: 4s, 4m or 4h/);
      await market.run(["stop", "elsewhere", "--now"]);
      const { code, stderr } = await market.run(["extend", "elsewhere", "1h"]);
      assert.equal(code, 1);
      assert.match(stderr, /has ended|is stopped/);
      assert.equal(await extended("elsewhere"), 3_600);
    });
  });
});

describe("a market with the contracts of release 0.1.0", () => {
  const market = new MarketFixture();
  market.attach({ isReleased: true });

  it("runs and lists, cannot extend, and stops the clock before it reads a log", async (t) => {
    await begin(market, "old");
    assert.match((await market.run(["extend", "old", "1h"])).stderr, /contracts are too old to extend a run/);
    const [{ taskId }] = (await market.run(["list", "--json"])).json<[{ taskId: Hex }]>();
    const rpc = await startPublicRpc(t, market.market.rpcUrl, { logBlocks: 10 });
    const network = JSON.parse(readFileSync(join(market.stateDir, "network.json"), "utf8"));
    const file = await market.write("public.json", JSON.stringify({ ...network, rpcUrls: [rpc.url] }));
    const { code, stdout, stderr } = await market.run(["stop", "old", "--now", "--network", file]);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^old is stopped/);
    assert.ok(rpc.asked.lastIndexOf("eth_sendRawTransaction") < rpc.asked.indexOf("eth_getLogs"));
    assert.equal(rpc.count("eth_sendRawTransaction"), 1);
    await until(async () => (await market.market.deployer.market.run(taskId)).state === "completed");
    const shown = (await market.run(["show", "old", "--json"])).json<{ payments: unknown[] }>();
    assert.equal(shown.payments.length, 1);
  });
});

describe("a spending key", () => {
  const market = new MarketFixture();
  market.attach({ deposit: 0 });

  it("can be rotated: the money moves, and the old key still lists, stops and fetches its runs", async () => {
    const { burnerKey: _, ...network } = market.market.network;
    const own = ["--network", await market.write("own.json", JSON.stringify(network))];
    const dekuper = async <Value>(...args: string[]) => {
      const { code, stdout, json } = await market.run([...args, ...own, "--json", "--yes"]);
      assert.equal(code, 0, stdout);
      return json<Value>();
    };
    type Account = { address: Hex; free: string; atFormerKeys: string };
    const { address } = await dekuper<Account>("account");
    await market.market.deployer.market.deposit(20_000_000n, {
      to: address,
      coin: parseEther("1"),
      mints: true,
    });
    await begin(market, "before", {}, own);
    const node = await registerNode(market.market, address);
    const rotated = await market.run(["account", "key", "--rotate", ...own, "--json", "--yes"]);
    const { amount, kept } = rotated.json<{ amount: string; kept: string }>();
    const account = await dekuper<Account>("account");
    assert.notEqual(account.address, address);
    assert.deepEqual([account.free, account.atFormerKeys], [amount, kept]);
    assert.ok(BigInt(amount) > 19_900_000n && BigInt(kept) > 0n);
    assert.match(rotated.stderr, new RegExp(`${address} still owns the node ${node.address}`));
    for (const [, advised = ""] of rotated.stderr.matchAll(/`dekuper (.*?)`/g))
      await dekuper(...advised.split(" "));
    assert.equal((await node.market.node(node.address)).owner, account.address);
    await dekuper(
      "node",
      "retire",
      node.address,
      "--abandon",
      "--key",
      rotated.json<{ file: string }>().file,
    );
    const [{ taskId }] = await dekuper<[{ taskId: Hex }]>("list");
    const edited = await market.task("before", "true");
    assert.match((await market.run(["run", edited, ...own])).stderr, /before is still running/);
    await dekuper("stop");
    await market.run(["fetch", taskId, "--to", "fetched", ...own]);
    assert.equal(readFileSync(join(market.stateDir, "fetched/output/words"), "utf8"), "42 begun\n");
    await dekuper("account", "key", "--collect");
    const { paid } = await dekuper<{ paid: string }>("show", "before");
    assert.partialDeepStrictEqual(await dekuper("account"), {
      free: `${20_000_000n - BigInt(paid)}`,
      atFormerKeys: "0",
    });
    assert.match((await market.run(["show", "nothing", ...own])).stderr, /You have no run called nothing/);
  });
});

// Its test puts the chain's clock ahead, so it shares no market.
describe("an account", () => {
  const market = new MarketFixture();
  market.attach({ deposit: 0 });

  it("gets back what a vanished provider never claimed, unasked", async () => {
    const chain = market.market;
    const [consumer, node] = [
      await chain.account({ balance: 5 }),
      await registerNode(chain, chain.deployer.address),
    ];
    const order = { specDigest: keccak256("0x"), label: keccak256("0x"), duration: 7_200, prepaid: 3_600 };
    const quote = await node.quote(taskIdOf(chain.network.deployment, consumer.address, order), 2_000_000n);
    await consumer.market.createTask(order, [quote]);
    await chain.pass(3_700 + CLAIM_SECONDS);
    const env = { DEKUPER_KEY: bytesToHex(consumer.key.reveal()) };
    const { stdout, stderr } = await market.run(["account", "withdraw", "all", "--yes"], env);
    assert.match(stderr, /Took back 2 dUSD that a provider never claimed/);
    assert.match(stdout, /^Sent 5 dUSD/);
  });
});
