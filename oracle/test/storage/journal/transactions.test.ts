import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import type { Hex } from "viem";
import { TransactionJournal } from "../../../src/storage/journal/transactions.ts";
import { address, bytes32 } from "./builders.ts";
import { openDatabase, reopenAfterCrash } from "./crash.ts";

function openJournal(t: TestContext) {
  const { db, dir } = openDatabase(t);
  const clock = { now: 1_000 };
  const journal = new TransactionJournal(db, () => clock.now);
  const afterCrash = () => new TransactionJournal(reopenAfterCrash(t, dir).db, () => clock.now);
  return { journal, clock, afterCrash };
}

const call = (nonce: number, purpose = `claim:${nonce}`) => ({
  purpose,
  nonce,
  target: address(1),
  data: "0xdada" as Hex,
  gas: 100n,
});
const send = (fill: number, maxFee = 10n) => ({
  hash: bytes32(fill),
  raw: `0x0${fill}` as Hex,
  maxFee,
  tip: 1n,
});

describe("the transaction journal", () => {
  it("has nonce and signed bytes before anything is sent", (t) => {
    const { journal, afterCrash } = openJournal(t);
    const id = journal.prepare(call(7), send(1));
    const [pending] = afterCrash().pending();
    assert.deepEqual(pending, { id, ...call(7), state: "pending", sends: [send(1)] });
  });

  it("keeps every replacement, the newest last, and none twice", (t) => {
    const { journal, clock, afterCrash } = openJournal(t);
    const id = journal.prepare(call(7), send(1));
    clock.now = 2_000;
    journal.addSend(id, send(2, 12n));
    journal.addSend(id, send(2, 12n));
    assert.deepEqual(afterCrash().get(id)?.sends, [send(1), send(2, 12n)]);
  });

  it("is pending until it is mined, reverted, replaced or refused; a reorg opens it again", (t) => {
    const { journal, afterCrash } = openJournal(t);
    const ids = [1, 2, 3, 4].map((nonce) => journal.prepare(call(nonce), send(nonce)));
    const [mined, reverted, replaced, refused] = ids as [number, number, number, number];
    journal.finish(mined, "mined", { block: 10, cost: 5n });
    journal.finish(reverted, "reverted", { block: 11, cost: 5n });
    journal.finish(replaced, "replaced");
    journal.finish(refused, "refused");
    assert.deepEqual(afterCrash().pending(), []);
    assert.deepEqual(
      journal.unsettled().map(({ id }) => id),
      [mined, reverted],
    );
    journal.settle(reverted);
    assert.deepEqual(
      afterCrash()
        .unsettled()
        .map(({ id, block }) => [id, block]),
      [[mined, 10]],
    );
    journal.reopen(mined);
    const [again] = afterCrash().pending();
    assert.equal(again?.id, mined);
    assert.equal(again?.block, undefined);
  });

  it("lists what is pending by nonce, so that the oldest is looked at first", (t) => {
    const { journal } = openJournal(t);
    for (const nonce of [9, 7, 8]) journal.prepare(call(nonce), send(nonce));
    assert.deepEqual(
      journal.pending().map(({ nonce }) => nonce),
      [7, 8, 9],
    );
  });

  it("gives a refused transaction's nonce back, and no other", (t) => {
    const { journal } = openJournal(t);
    assert.equal(journal.highestNonce(), undefined);
    for (const nonce of [0, 1]) journal.prepare(call(nonce), send(nonce));
    journal.finish(1, "replaced");
    journal.finish(2, "refused");
    assert.equal(journal.highestNonce(), 0);
  });

  it("gives the same bytes to the later transaction when a refusal had freed their nonce", (t) => {
    const { journal, afterCrash } = openJournal(t);
    journal.finish(journal.prepare(call(0), send(1)), "refused");
    const again = journal.prepare(call(0), send(1));
    assert.deepEqual(afterCrash().get(again)?.sends, [send(1)]);
  });

  it("knows the newest transaction of a purpose, and what all have cost", (t) => {
    const { journal } = openJournal(t);
    journal.finish(journal.prepare(call(0), send(1)), "mined", { block: 1, cost: 300n });
    journal.finish(journal.prepare(call(1, "claim:0"), send(2)), "reverted", { block: 2, cost: 70n });
    journal.prepare(call(2), send(3));
    assert.equal(journal.newest("claim:0")?.nonce, 1);
    assert.equal(journal.newest("claim:9"), undefined);
    assert.equal(journal.spent(), 370n);
  });
});

describe("the queries of a reconcile pass", () => {
  it("neither scan nor sort the transactions that are final", (t) => {
    const { db } = openDatabase(t);
    const journal = new TransactionJournal(db, Date.now);
    const spies = [t.mock.method(db, "get"), t.mock.method(db, "all")];
    journal.newest("claim:1");
    journal.pendingFor("claim:1");
    journal.pending();
    journal.unsettled();
    const [newest, ...others] = spies
      .flatMap(({ mock }) => mock.calls.map((one) => one.arguments))
      .map(([sql, ...values]) => db.all(`EXPLAIN QUERY PLAN ${sql}`, ...values).map(({ detail }) => detail));
    assert.deepEqual(newest, ["SEARCH transactions USING INDEX transactions_by_purpose (purpose=?)"]);
    assert.equal(others.length, 3);
    for (const [step] of others) assert.match(`${step}`, /^SEARCH .* transactions_unsettled/);
  });
});
