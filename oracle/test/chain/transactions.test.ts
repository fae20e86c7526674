import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { until } from "../until.ts";
import { watchTimeLimits } from "./builders.ts";
import { claim, sends, startQueue } from "./queue.ts";
import { RpcFault } from "./rpc-server.ts";

describe("a call in the queue", () => {
  it("is simulated, journalled, sent, and done when it is mined", async (t) => {
    const { submit, sent, mine, journal, steps, chain } = await startQueue(t);
    const mined = submit(claim(1));
    await sent(1);
    assert.equal(journal.pending()[0]?.nonce, 0);
    await mine();
    assert.equal((await mined).block, chain.head.number);
    assert.deepEqual(journal.pending(), []);
    assert.deepEqual(steps, ["prepared:claim (0 sent)", "sent:claim (1 sent)"]);
  });

  it("that always reverts is never sent and costs no gas, and is retried less and less often", async (t) => {
    const { submit, rpc, clock, queue, journal } = await startQueue(t);
    rpc.handlers.set("eth_estimateGas", () => {
      throw new RpcFault(3, "execution reverted", "0xdeadbeef");
    });
    await assert.rejects(submit(claim(1)), { code: "TRANSACTION_REVERTED" });
    await assert.rejects(submit(claim(1)), { code: "TRANSACTION_REVERTED", retryable: true });
    assert.equal(rpc.count("eth_estimateGas"), 1);
    assert.equal(queue.backingOff, 1);
    clock.ms += 2_000;
    await assert.rejects(submit(claim(1)), { code: "TRANSACTION_REVERTED" });
    clock.ms += 2_000;
    await assert.rejects(submit(claim(1)), { code: "TRANSACTION_REVERTED" });
    assert.equal(rpc.count("eth_estimateGas"), 2);
    assert.equal(sends(rpc), 0);
    assert.equal(journal.highestNonce(), undefined);
  });

  it("is not called reverted because an RPC fails", async (t) => {
    const { submit, rpc, queue } = await startQueue(t);
    rpc.handlers.set("eth_estimateGas", () => {
      throw new RpcFault(-32603, "Internal error");
    });
    await assert.rejects(submit(claim(1)), { code: "RPC_UNAVAILABLE" });
    assert.equal(queue.backingOff, 0);
  });

  it("joins the same call that is pending", async (t) => {
    const { submit, sent, mine, rpc } = await startQueue(t);
    const [first, second] = [submit(claim(1)), submit(claim(1))];
    await sent(1);
    await mine();
    assert.deepEqual(await second, await first);
    assert.equal(sends(rpc), 1);
  });

  it("takes the next nonce, also while others are pending", async (t) => {
    const { submit, sent, mine, journal } = await startQueue(t);
    const all = [1, 2, 3].map((task) => submit(claim(task)));
    await sent(3);
    assert.deepEqual(
      journal.pending().map(({ nonce }) => nonce),
      [0, 1, 2],
    );
    for (let block = 0; block < 3; block++) await mine();
    await Promise.all(all);
  });

  it("overtakes the queued claims of other leases if it ends the billing", async (t) => {
    const { queue, journal } = await startQueue(t);
    const complete = { ...claim(4), name: "complete" } as ReturnType<typeof claim>;
    await Promise.all([...[1, 2, 3, 4].map(claim), complete].map((call) => queue.send(call)));
    assert.deepEqual(
      journal.pending().map(({ purpose }) => purpose.replace(/:0x.*(.):0/, " $1")),
      ["claim 1", "claim 4", "complete 4", "claim 2", "claim 3"],
    );
  });

  it("does not hold up the check for receipts if it is a claim", async (t) => {
    const { queue, rpc } = await startQueue(t);
    await queue.send(claim(1));
    const claims = Promise.all([2, 3, 4, 5, 6, 7, 8, 9].map((task) => queue.send(claim(task))));
    await queue.poll();
    assert.ok(sends(rpc) < 9);
    await claims;
  });

  it("stays in the queue when its caller stops waiting", async (t) => {
    const { queue, sent, mine, journal } = await startQueue(t);
    const stop = new AbortController();
    const mined = queue.submit(claim(1), stop.signal);
    await sent(1);
    stop.abort();
    await assert.rejects(mined, { code: "TIMED_OUT" });
    await mine();
    assert.equal(journal.get(1)?.state, "mined");
  });

  it("is not sent while the chain cannot be read", async (t) => {
    const { submit, rpc, reader } = await startQueue(t);
    rpc.mood = "down";
    await reader.look();
    rpc.mood = "answers";
    await assert.rejects(submit(claim(1)), { code: "RPC_UNAVAILABLE" });
    assert.equal(sends(rpc), 0);
  });
});

describe("a transaction that is not mined", () => {
  it("is replaced with the same nonce and a higher fee, and is done when either is mined", async (t) => {
    const { submit, sent, look, mine, chain, clock, journal } = await startQueue(t);
    const mined = submit(claim(1));
    await sent(1);
    clock.ms += 29_999;
    await look();
    assert.equal(journal.pending()[0]?.sends.length, 1);
    clock.ms += 1;
    await look();
    const [pending] = journal.pending();
    const [first, second] = pending?.sends ?? [];
    assert.ok(first && second && second.maxFee * 10n >= first.maxFee * 11n);
    assert.deepEqual([...chain.mempool.keys()], [second.hash]);
    await mine();
    assert.equal((await mined).hash, second.hash);
  });

  it("never exceeds the fee cap: the same transaction is sent again instead", async (t) => {
    const { submit, sent, look, clock, journal, rpc } = await startQueue(t, { maxFeePerGas: 23n });
    submit(claim(1));
    await sent(1);
    for (let round = 0; round < 3; round++) {
      clock.ms += 30_000;
      for (let looks = 0; looks < 5; looks++) await look();
    }
    const [pending] = journal.pending();
    assert.deepEqual(
      pending?.sends.map(({ maxFee }) => maxFee),
      [21n],
    );
    assert.equal(sends(rpc), 1 + 3);
  });

  it("is not sent at all where the base fee is over the cap", async (t) => {
    const { submit, rpc } = await startQueue(t, { maxFeePerGas: 10n });
    await assert.rejects(submit(claim(1)), { code: "GAS_CAP_REACHED" });
    assert.equal(sends(rpc), 0);
  });

  it("is given up after many looks if another transaction took its nonce", async (t) => {
    const { submit, sent, look, chain, account, journal } = await startQueue(t);
    const mined = submit(claim(1));
    await sent(1);
    chain.mempool.clear();
    chain.spendNonce(account.address);
    for (let looks = 0; looks < 19; looks++) await look();
    assert.equal(journal.get(1)?.state, "pending");
    await look();
    await assert.rejects(mined, { code: "TRANSACTION_REVERTED" });
    assert.equal(journal.get(1)?.state, "replaced");
  });

  it("is not given up for an RPC that knows no receipt of a mined one for a while", async (t) => {
    const { submit, sent, mine, look, rpc, chain } = await startQueue(t);
    const mined = submit(claim(1));
    await sent(1);
    rpc.handlers.set("eth_getTransactionReceipt", () => null);
    for (let looks = 0; looks < 10; looks++) await mine();
    for (const [method, handler] of Object.entries(chain.handlers())) rpc.handlers.set(method, handler);
    await look();
    await mined;
    assert.equal(sends(rpc), 1);
  });
});

describe("a transaction that may not have arrived", () => {
  it("keeps its nonce and is sent again unchanged", async (t) => {
    const { submit, look, rpc, chain, journal, events } = await startQueue(t);
    const timeOut = watchTimeLimits(t);
    const { eth_sendRawTransaction: take } = chain.handlers();
    rpc.handlers.set("eth_sendRawTransaction", async (...raw) => {
      await take?.(...raw);
      timeOut();
      await new Promise(() => undefined);
    });
    const mined = submit(claim(1));
    await until(() => events.includes("transaction-not-sent"));
    assert.equal(journal.pending()[0]?.nonce, 0);
    chain.mine();
    for (let looks = 0; looks < 20 && journal.pending().length > 0; looks++) await look();
    assert.equal(journal.get(1)?.state, "mined");
    await mined;
  });

  it("has cost its gas and a rollup's L1 fee", async (t) => {
    const { submit, sent, mine, chain, journal } = await startQueue(t);
    chain.l1Fee = 7n;
    const mined = submit(claim(1));
    await sent(1);
    await mine();
    await mined;
    assert.equal(journal.spent(), 90_000n * 11n + 7n);
  });

  it("frees its nonce if every RPC has refused it", async (t) => {
    const { submit, sent, mine, rpc, chain, journal } = await startQueue(t);
    rpc.handlers.set("eth_sendRawTransaction", () => {
      throw new RpcFault(-32000, "insufficient funds for gas * price + value");
    });
    await assert.rejects(submit(claim(1)), { code: "INSUFFICIENT_GAS" });
    assert.equal(journal.get(1)?.state, "refused");
    for (const [method, handler] of Object.entries(chain.handlers())) rpc.handlers.set(method, handler);
    const mined = submit(claim(1));
    await sent(2);
    assert.equal(journal.pending()[0]?.nonce, 0);
    await mine();
    await mined;
  });
});
