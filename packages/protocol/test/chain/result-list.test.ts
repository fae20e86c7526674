import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { concat, type Hex, pad, toHex, zeroHash } from "viem";
import { decodeResultList, encodeResultList, leaseResultDigest } from "../../src/chain/result.ts";

const [one, two, three] = [1, 2, 3].map((number) => pad(toHex(number))) as [Hex, Hex, Hex];
const completeWith = (...results: Hex[]): Hex =>
  concat(["0x12345678", zeroHash, zeroHash, zeroHash, encodeResultList(results)]);

describe("a lease's digest", () => {
  it("is its only result's own, with no list", () => {
    assert.deepEqual([leaseResultDigest([one]), encodeResultList([one])], [one, "0x"]);
  });

  it("stands for the results that its transaction lists, and for no other list", () => {
    const digest = leaseResultDigest([one, two]);
    assert.deepEqual(decodeResultList(completeWith(one, two), digest), [one, two]);
    for (const others of [[], [two, one], [one, three], [one, two, three]])
      assert.equal(decodeResultList(completeWith(...others), digest), undefined);
  });
});
