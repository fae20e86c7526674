import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { formatCost, formatMoney, parseAmount } from "../../src/index.ts";

const token = { symbol: "USDC", decimals: 6 };
const amounts = fc.oneof(fc.bigInt(0n, 20_000n), fc.bigInt(0n, 10n ** 13n));

describe("money on display", () => {
  it("is exact if it is held or paid, so that shown parts add up to their total", async () => {
    assert.deepEqual(
      [9_640_361n, 1_234_500_000n, -139n].map((amount) => formatMoney(amount, token)),
      ["9.640361 USDC", "1,234.50 USDC", "-0.000139 USDC"],
    );
    await fc.assert(
      fc.property(amounts, (amount) => parseAmount(formatMoney(amount, token), token) === amount),
    );
  });

  it("is never lower than a limit, and less than a cent above it", async () => {
    assert.deepEqual(
      [12_004_000n, 139n, 0n].map((amount) => formatCost(amount, token)),
      ["12.01 USDC", "0.00014 USDC", "0.00 USDC"],
    );
    const excessOf = (amount: bigint): bigint => parseAmount(formatCost(amount, token), token) - amount;
    await fc.assert(fc.property(amounts, (amount) => excessOf(amount) >= 0n && excessOf(amount) < 10_000n));
  });
});
