import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FINALITY_DEPTH_BLOCKS } from "../../src/chain/transactions.ts";
import { until } from "../until.ts";
import { claim, sends, startQueue } from "./queue.ts";

describe("after a crash", () => {
  it("sends a journalled but unsent transaction once, with the same nonce and bytes", async (t) => {
    const { submit, rpc, restart, look, chain, journal } = await startQueue(t);
    rpc.handlers.set("eth_sendRawTransaction", () => new Promise(() => undefined));
    submit(claim(1));
    await until(() => journal.pending().length === 1);
    const after = restart();
    for (const [method, handler] of Object.entries(chain.handlers())) rpc.handlers.set(method, handler);
    const again = submit(claim(1), after.queue);
    await look(after.queue);
    assert.deepEqual([...chain.mempool.keys()], [journal.pending()[0]?.sends[0]?.hash]);
    chain.mine();
    await look(after.queue);
    await again;
    assert.equal(after.journal.highestNonce(), 0);
  });

  it("finds a transaction that was mined in the meantime, and does not send it again", async (t) => {
    const { submit, sent, rpc, restart, look, chain } = await startQueue(t);
    submit(claim(1));
    await sent(1);
    chain.mine();
    const after = restart();
    await look(after.queue);
    assert.equal(after.journal.get(1)?.state, "mined");
    assert.equal(sends(rpc), 1);
  });

  it("does not pay twice for a transaction in the mempool", async (t) => {
    const { submit, sent, restart, look, chain, journal } = await startQueue(t);
    submit(claim(1));
    await sent(1);
    const after = restart();
    await look(after.queue);
    submit(claim(1), after.queue);
    await look(after.queue);
    assert.deepEqual([...chain.mempool.keys()], [journal.pending()[0]?.sends[0]?.hash]);
  });
});

describe("a reorg", () => {
  it("is looked for with one call however many claims were mined, and opens all that it took back", async (t) => {
    const { submit, sent, look, chain, journal, rpc } = await startQueue(t);
    for (let lease = 1; lease <= 9; lease++) submit(claim(lease));
    await sent(9);
    await look();
    for (let block = 0; block < 9; block++) chain.mine();
    await look();
    await look();
    assert.equal(rpc.count("eth_getTransactionReceipt"), 9 + 1);
    chain.drop(9);
    for (let block = 0; block < 10; block++) chain.mine("fork");
    await look();
    assert.equal(journal.pending().length, 9);
  });

  it("opens a mined transaction again and sends the same bytes; once it lies deep it is left alone", async (t) => {
    const { submit, sent, mine, look, chain, journal, events, rpc } = await startQueue(t);
    const mined = submit(claim(1));
    await sent(1);
    await mine();
    const { hash } = await mined;
    chain.drop(1);
    chain.mine("fork");
    chain.mine("fork");
    await look();
    assert.ok(events.includes("transaction-reorged"));
    assert.equal(journal.get(1)?.state, "pending");
    assert.deepEqual([...chain.mempool.keys()], [hash]);
    for (let block = 0; block <= FINALITY_DEPTH_BLOCKS; block++) await mine();
    assert.equal(journal.get(1)?.state, "mined");
    const receipts = rpc.count("eth_getTransactionReceipt");
    await look();
    assert.equal(rpc.count("eth_getTransactionReceipt"), receipts);
  });

  for (const [when, isRestarted] of [
    ["while nobody looked", false],
    ["while the daemon was down", true],
  ] as const) {
    it(`${when}, and lies deep under the head by now, is found all the same: nothing waits behind a lost nonce`, async (t) => {
      const { submit, sent, mine, look, chain, journal, queue, restart } = await startQueue(t);
      const mined = submit(claim(1));
      await sent(1);
      await mine();
      const { hash } = await mined;
      await look();
      chain.drop(1);
      for (let block = 0; block < 2 * FINALITY_DEPTH_BLOCKS; block++) chain.mine("fork");
      const after = isRestarted ? restart() : { queue, journal };
      await look(after.queue);
      await look(after.queue);
      assert.deepEqual([...chain.mempool.keys()], [hash]);
      chain.mine("fork");
      await look(after.queue);
      assert.equal(after.journal.get(1)?.state, "mined");
    });
  }
});

describe("a lab's chain that returns to a backup", () => {
  for (const when of ["looks on", "is down", "is cut off"] as const)
    it(`while the daemon ${when} gets the final transactions again, so that new ones can follow`, async (t) => {
      const { submit, sent, mine, look, chain, queue, restart } = await startQueue(t, { isRewindable: true });
      const mined = submit(claim(1));
      await sent(1);
      await mine();
      for (let block = 0; block < FINALITY_DEPTH_BLOCKS; block++) chain.mine();
      await look();
      chain.drop(FINALITY_DEPTH_BLOCKS + 1);
      if (when !== "looks on")
        for (let block = 0; block < 2 * FINALITY_DEPTH_BLOCKS; block++) chain.mine("fork");
      if (when === "is cut off") await queue.send(claim(2));
      await look(when === "is down" ? restart().queue : queue);
      assert.ok(chain.mempool.has((await mined).hash));
    });
});
