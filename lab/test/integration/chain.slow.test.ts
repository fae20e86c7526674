/** A lab's real geth, as members see it through the TLS port. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_CHAIN_IDS } from "@dekuper/protocol";
import { encodeFunctionData, getContractAddress, type Hex, parseGwei, type RpcLog, toHex } from "viem";
import { DEV_DEPLOYER } from "../../../devnet/market/src/chain.ts";
import { publicClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { creditsAbi } from "../../../packages/protocol/src/abi/credits.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { ensureGeth } from "../../../packages/provision/src/geth.ts";
import { sized } from "../../../test/kit/sizes.ts";
import { until } from "../../../test/kit/until.ts";
import { unless } from "../../../test/lib/needs.ts";
import { Geth, gethProcess, prepareChain, readHead } from "../../src/chain/geth.ts";
import { askGeth, callGeth, IPC_SOCKET } from "../../src/chain/ipc.ts";
import { LOG_INDEX_FILE } from "../../src/chain/log-index.ts";
import { Sequencer } from "../../src/chain/sequencer.ts";
import { TestLab } from "../founder/test-lab.ts";

const fixture = await TestLab.open();
after(() => fixture[Symbol.asyncDispose]());
const {
  network,
  key: { account },
} = fixture.lab;
const folder = join(fixture.lab.folder, "chain");
const client = publicClientOf(network);
const credits = { address: network.deployment.token, abi: creditsAbi } as const;
const FEES = { gas: 200_000n, maxFeePerGas: parseGwei("2"), maxPriorityFeePerGas: parseGwei("1") };

const now = () => Math.floor(Date.now() / 1_000);
const kill = (chain: string) => process.kill(gethProcess(chain).pid ?? assert.fail(), "SIGKILL");
const supply = () => client.readContract({ ...credits, functionName: "totalSupply" });

/** Issues one unit of credits in each of several transactions at once. */
async function issue(count: number) {
  const first = await client.getTransactionCount(account);
  const data = encodeFunctionData({ ...credits, functionName: "issue", args: [account.address, 1n] });
  const call = { ...FEES, chainId: network.deployment.chainId, to: credits.address, data };
  const send = async (_: unknown, index: number) =>
    client.sendRawTransaction({
      serializedTransaction: await account.signTransaction({ ...call, nonce: first + index }),
    });
  const hashes = await Promise.all(Array.from({ length: count }, send));
  await until("their block", async () => (await client.getTransactionCount(account)) === first + count, {
    intervalMs: 10,
  });
  return hashes;
}

it("the chain has its own id, holds no key, and funds no published one", async () => {
  assert.ok(!LOCAL_CHAIN_IDS.has(await client.getChainId()));
  assert.deepEqual(readdirSync(join(folder, "data/keystore")), []);
  for (const address of [DEV_DEPLOYER.address, "0x71562b71999873DB5b286dF957af199Ec94617F7"] as const)
    assert.equal(await client.getBalance({ address }), 0n);
});

it("geth has a private socket, and no port that can be dialled", { skip: unless("program:ss") }, () => {
  for (const path of [folder, join(folder, IPC_SOCKET)]) assert.equal(statSync(path).mode & 0o077, 0);
  const ports = execFileSync("ss", ["-lntupH"], { encoding: "utf8" }).split("\n");
  const own = ports.filter((line) => line.includes(`pid=${gethProcess(folder).pid},`));
  assert.deepEqual(
    own.map((line) => /(\S+):\d+ /.exec(line)?.[1]),
    ["127.255.255.255"],
  );
});

it("a call's gas and a reply's size are bounded, and gas is not free", async () => {
  // GAS, PUSH0, MSTORE, PUSH1 32, PUSH0, RETURN
  assert.ok(Number((await client.call({ data: "0x5a5f5260205ff3", gas: 10n ** 12n })).data) < 50_000_000);
  const large = await callGeth(
    folder,
    { method: "eth_getCode", params: [credits.address, "latest"] },
    { maxBytes: 100 },
  );
  assert.match(large.error?.message ?? "", /too large/);
  const cheap = {
    ...FEES,
    maxPriorityFeePerGas: 1n,
    chainId: network.deployment.chainId,
    to: account.address,
    nonce: 1e6,
  };
  await assert.rejects(
    client.sendRawTransaction({ serializedTransaction: await account.signTransaction(cheap) }),
    /below minimum/,
  );
});

it("every transaction of a burst has a time between its sending and its receipt", async () => {
  const sentAt = now();
  const hashes = await issue(100);
  const seenAt = now();
  for (const hash of hashes) {
    const { blockNumber } = await client.getTransactionReceipt({ hash });
    const { timestamp } = await client.getBlock({ blockNumber });
    assert.ok(sentAt - 1 <= timestamp && timestamp <= seenAt);
  }
});

it("the server restarts a geth that is killed right after a block, with that block's state", async () => {
  for (let round = 0; round < 3; round++) {
    const before = await supply();
    await issue(2);
    kill(folder);
    assert.equal(await until("the chain", () => supply().catch(() => undefined)), before + 2n);
  }
});

it("a search of the logs gives geth's own answer, also after the index was damaged", async () => {
  await issue(3);
  const all = await askGeth<RpcLog[]>(folder, "eth_getLogs", [{ fromBlock: "0x0" }]);
  const { blockNumber, blockHash, topics } = all.at(-1) ?? assert.fail();
  const [event, from, to] = topics;
  const filters = [
    { fromBlock: "earliest" },
    { fromBlock: blockNumber, toBlock: blockNumber },
    { blockHash },
    ...[
      [event],
      [null, null, to],
      [[from, event], [], [to, null]],
      [event, to],
      [null, null, null, null],
    ].map((topics) => ({ fromBlock: "0x1", topics })),
    { fromBlock: "0x0", address: [network.deployment.taskRegistry, network.deployment.paymentEscrow] },
    { fromBlock: "0x2", toBlock: "0x1" },
    { fromBlock: "0x1", toBlock: "0xffff" },
    { fromBlock: "0x1", topics: ["0x12"] },
  ].map((filter) => ({ address: credits.address, ...filter }));
  const compare = async () => {
    for (const filter of filters) {
      const { result } = await callGeth(folder, { method: "eth_getLogs", params: [filter] });
      const served = client.request({ method: "eth_getLogs", params: [filter as never] });
      assert.deepEqual(await served.catch(() => undefined), result, JSON.stringify(filter));
    }
  };
  await compare();
  await fixture.stop();
  writeFileSync(join(folder, LOG_INDEX_FILE), "not a database".repeat(100));
  await fixture.start();
  await compare();
});

it("an idle block costs as few writes after thousands of others as in a new chain", async () => {
  const chain = scratchFolder();
  await prepareChain(chain, await ensureGeth(), account.address);
  await using geth = await Geth.start(chain);
  let time = now() - 86_400;
  const written = () =>
    Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${gethProcess(chain).pid}/io`, "utf8"))?.[1]);
  // The median leaves out compactions. The search waits for geth's indexers, as the pause after a real block does.
  const costAfter = async (blocks: number) => {
    for (let block = 0; block < blocks; block++) await geth.mine(++time);
    const costs: number[] = [];
    for (let before = written(); costs.length < 21; before = written()) {
      await geth.mine(++time);
      await askGeth(chain, "eth_getLogs", [{ address: account.address, fromBlock: "0x1" }]);
      costs.push(written() - before);
    }
    return costs.toSorted((one, other) => one - other)[10] ?? 0;
  };
  const [young, aged] = [await costAfter(20), await costAfter(1_500)];
  assert.ok(young > 0 && aged < 2 * young, `${young} bytes, and then ${aged}`);
});

it("a chain that is two hours ahead of the clock keeps mining idle blocks", async () => {
  const chain = scratchFolder();
  await prepareChain(chain, await ensureGeth(), account.address);
  const ahead = now() + 7_200;
  {
    await using geth = await Geth.start(chain);
    await geth.mine(ahead);
  }
  await using _sequencer = await Sequencer.start(chain);
  await until("an idle block", async () => (await readHead(chain)).timestamp > ahead + 10);
});

it("kills at random moments lose none of thousands of blocks, and a month later the first answer has the true time", async () => {
  const chain = scratchFolder();
  await prepareChain(chain, await ensureGeth(), account.address);
  const ask = <Result = Hex>(method: string, ...params: unknown[]) => askGeth<Result>(chain, method, params);
  const counter = getContractAddress({ from: account.address, nonce: 0n });
  // Each call counts in slot 0, fills a new slot, and logs.
  const code = "0x6d5f54600101805f5580555f5fa0005f52600e6012f3";
  const seen = { number: 0, hash: "" as Hex, transactions: [] as Hex[] };
  const mineOne = async (geth: Geth, isBusy = false) => {
    const { number } = await readHead(chain);
    if (number % 16 === 0 || isBusy) {
      const nonce = Number(await ask("eth_getTransactionCount", account.address, "pending"));
      const call = {
        ...FEES,
        chainId: Number(await ask("eth_chainId")),
        nonce,
        ...(nonce === 0 ? { data: code as Hex } : { to: counter }),
      };
      // The pool may still be taking in the previous one.
      await callGeth(chain, {
        method: "eth_sendRawTransaction",
        params: [await account.signTransaction(call)],
      });
    }
    await geth.mine(now() - 31 * 86_400 + number);
    const block = await ask<typeof seen>("eth_getBlockByNumber", "latest", false);
    Object.assign(seen, { number: Number(block.number), hash: block.hash });
    seen.transactions.push(...block.transactions);
  };
  for (let round = 1; round <= sized(5, 50); round++) {
    await using geth = await Geth.start(chain);
    if (round > 1) {
      assert.ok((await readHead(chain)).number >= seen.number);
      assert.partialDeepStrictEqual(await ask("eth_getHeaderByNumber", toHex(seen.number)), {
        hash: seen.hash,
      });
    }
    while (seen.number < round * 400) await mineOne(geth);
    const killed = sleep(randomInt(300)).then(() => kill(chain));
    await assert.rejects(async () => {
      for (;;) await mineOne(geth, true);
    });
    await killed;
  }
  const startedAt = now();
  await using _sequencer = await Sequencer.start(chain);
  assert.ok((await readHead(chain)).timestamp >= startedAt);
  assert.ok(seen.transactions.length > 100);
  for (const hash of seen.transactions)
    assert.partialDeepStrictEqual(await ask("eth_getTransactionReceipt", hash), { status: "0x1" });
  const calls = Number(await ask("eth_getTransactionCount", account.address, "latest")) - 1;
  assert.equal((await ask<object[]>("eth_getLogs", { address: counter, fromBlock: "0x0" })).length, calls);
  for (let slot = 0; slot <= calls; slot++)
    assert.equal(Number(await ask("eth_getStorageAt", counter, toHex(slot), "latest")), slot || calls);
});
