import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import type { Hex } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import {
  hideName,
  linkSigner,
  linkTypedData,
  type Order,
  quoteSigner,
  quoteTypedData,
  type ResultStatement,
  resultDigest,
  resultSigner,
  resultTypedData,
  showName,
  signedQuote,
  taskIdOf,
} from "../../src/index.ts";
import { deployment } from "../builders.ts";

const signer = privateKeyToAccount(`0x${"42".repeat(32)}`);
const other = { ...deployment, chainId: 1 };
const hash = (digit: string): Hex => `0x${digit.repeat(64)}`;
const order: Order = { specDigest: hash("1"), label: hash("2"), duration: 660, prepaid: 600 };

describe("an order", () => {
  it("has an id of its own for each consumer, deployment and field", () => {
    const ids = [
      taskIdOf(deployment, signer.address, order),
      taskIdOf(other, signer.address, order),
      taskIdOf(deployment, deployment.token, order),
      ...Object.entries({ specDigest: hash("3"), label: hash("3"), duration: 661, prepaid: 601 }).map(
        ([field, value]) => taskIdOf(deployment, signer.address, { ...order, [field]: value }),
      ),
    ];
    assert.equal(new Set(ids).size, ids.length);
  });

  it("shows its name to the key that hid it, and to no other", async () => {
    const [key, stranger] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
    const name = fc.stringMatching(/^[a-z0-9-]{1,32}$/);
    await fc.assert(
      fc.property(name, (text) => {
        const label = hideName(text, key, order.specDigest);
        assert.equal(showName(label, key, order.specDigest), text);
        assert.notEqual(showName(label, stranger, order.specDigest), text);
      }),
      { seed: 22 },
    );
    assert.equal(showName(hideName("é".repeat(20), key, hash("1")), key, hash("1")), "é".repeat(16));
  });
});

describe("a quote", () => {
  const terms = {
    taskId: hash("1"),
    index: 0,
    ratePerHour: 2n ** 90n,
    expiry: 1_700_000_000,
    nonce: 5n << 64n,
  };

  it("identifies its node, unless a field was changed", async () => {
    const quote = signedQuote(terms, await signer.signTypedData(quoteTypedData(deployment, terms)));
    assert.equal(await quoteSigner(deployment, terms, quote), signer.address);
    for (const got of [
      quoteSigner(other, terms, quote),
      quoteSigner(deployment, { ...terms, index: 1 }, quote),
      quoteSigner(deployment, terms, { ...quote, ratePerHour: 1n }),
      quoteSigner(deployment, terms, { ...quote, r: hash("0") }),
    ])
      assert.notEqual(await got, signer.address);
  });
});

describe("a link", () => {
  it("is for one libp2p key and one deployment", async () => {
    const signature = await signer.signTypedData(linkTypedData(deployment, "16Uiu2"));
    assert.equal(await linkSigner(deployment, "16Uiu2", signature), signer.address);
    assert.notEqual(await linkSigner(deployment, "16Uiu3", signature), signer.address);
    assert.notEqual(await linkSigner(other, "16Uiu2", signature), signer.address);
    assert.equal(await linkSigner(deployment, "16Uiu2", "0x12"), undefined);
  });
});

describe("a result statement", () => {
  const statement: ResultStatement = {
    taskId: hash("1"),
    index: 0,
    outcome: "NonZeroExit",
    exitCode: -1,
    startedAt: 1,
    endedAt: 2,
    image: hash("2"),
    spec: hash("3"),
    inputs: hash("4"),
    delivery: hash("6"),
  };

  it("names its node and has one digest, whatever the order of its fields", async () => {
    const signature = await signer.signTypedData(resultTypedData(deployment, statement) as never);
    const turned = Object.fromEntries(Object.entries(statement).reverse()) as ResultStatement;
    assert.equal(await resultSigner(deployment, turned, signature), signer.address);
    assert.equal(resultDigest(turned), resultDigest(statement));
    for (const change of [{ exitCode: 0 }, { outcome: "Success" }, { delivery: hash("7") }] as const) {
      assert.notEqual(await resultSigner(deployment, { ...statement, ...change }, signature), signer.address);
      assert.notEqual(resultDigest({ ...statement, ...change }), resultDigest(statement));
    }
  });
});
