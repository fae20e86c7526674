import assert from "node:assert/strict";
import { it } from "node:test";
import { describeCopy, estimateCopy } from "../../src/model/copy-cost.ts";

const [MIB, GIB] = [2 ** 20, 2 ** 30];
const token = { address: "0x", symbol: "USDC", decimals: 6 } as const;
const offer = { ratePerHour: 3_600_000n, copyBytesPerSecond: 256 * MIB };
const wordsFor = (bytes?: number): string =>
  describeCopy(estimateCopy([offer], bytes) ?? assert.fail(), token);

it("a copy is priced for the resumed files if they are large, and otherwise per 10 GiB", () => {
  assert.equal(wordsFor(), "40s and 0.04 USDC per 10 GiB");
  assert.equal(wordsFor(MIB), wordsFor());
  assert.equal(wordsFor(75 * GIB), "5m and 0.30 USDC for the resumed 75.0 GiB");
});

it("several providers copy their parts side by side, and each is paid for its own time", () => {
  const { seconds, cost, bytesPerSecond } =
    estimateCopy([offer, { ...offer, copyBytesPerSecond: 64 * MIB }]) ?? assert.fail();
  assert.deepEqual([seconds, cost, bytesPerSecond], [80, 100_000n, 64 * MIB]);
});

it("there is no estimate unless every provider has a figure", () => {
  assert.equal(estimateCopy([offer, { ratePerHour: 1n }]), undefined);
  assert.equal(estimateCopy([]), undefined);
});
