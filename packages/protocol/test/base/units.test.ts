import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { privateKeyToAccount } from "viem/accounts";
import {
  addressOfPublicKey,
  compressedPublicKey,
  formatAmount,
  formatMiB,
  formatSeconds,
  parseAmount,
  parseBytes,
  parseMiB,
  parseSeconds,
  parseVCpus,
  parseWorkers,
  registryPublicKey,
} from "../../src/index.ts";

const usdc = { symbol: "USDC", decimals: 6 };

describe("units", () => {
  it("reads what people write", () => {
    for (const [text, mib] of Object.entries({
      ...{ "64Gi": 65_536, "64GB": 65_536, "64 gb": 65_536, "64g": 65_536, "64GB+": 65_536, "512m": 512 },
      ...{ "1.5GiB": 1536, "1048576Ki": 1024, "2T": 2_097_152, "1k": 1, "68719476736": 65_536 },
    }))
      assert.equal(parseMiB(text), mib, text);
    assert.equal(parseBytes("2Ki"), 2048);
    for (const [text, seconds] of Object.entries({
      ...{ "1h30m": 5400, "1d12h": 129_600, "1.5 hours": 5400, "90 min": 5400, "2 Days": 172_800, "1.5s": 2 },
      ...{ "1 hour and 30 minutes": 5400, "12:30:45": 45_045, "1-00:00:00": 86_400, "1w": 604_800 },
    }))
      assert.equal(parseSeconds(text), seconds, text);
    assert.deepEqual(["2-8", 4].map(parseWorkers), [
      { fewest: 2, most: 8 },
      { fewest: 4, most: 4 },
    ]);
    assert.deepEqual(["4", 4, "4+", "500m", 0.5, 2.5].map(parseVCpus), [4, 4, 4, 1, 1, 3]);
    for (const text of ["40.25 usdc", "$40.25", "40.25 USD", "40.25$", " 40.25 "])
      assert.equal(parseAmount(text, usdc), 40_250_000n);
    assert.deepEqual(
      [".5", ",5", "0,125", "12,5", "1,234.50"].map((text) => parseAmount(text, usdc)),
      [500_000n, 500_000n, 125_000n, 12_500_000n, 1_234_500_000n],
    );
  });

  it("refuses what it would have to guess, and says what it takes", () => {
    for (const [read, expected] of [
      [() => parseMiB("64"), /expected a unit, such as 64Gi/],
      [() => parseMiB("64 apples"), /expected a size such as/],
      [() => parseMiB("-1Gi"), /expected a size/],
      [() => parseBytes("1e3"), /expected a size/],
      [() => parseSeconds("6"), /expected a unit: 6s, 6m or 6h/],
      [() => parseSeconds("0s"), /expected a duration/],
      [() => parseSeconds("1h30"), /expected a duration/],
      [() => parseSeconds("500ms"), /expected a duration/],
      [() => parseSeconds("1:30"), /expected a duration/],
      [() => parseWorkers("8-2"), /expected 1 to 512 workers/],
      [() => parseWorkers(0), /expected 1 to 512 workers/],
      [() => parseVCpus("many"), /expected a number of vCPUs/],
      [() => parseVCpus(0), /expected a number of vCPUs from 1/],
      [() => parseAmount("40 ETH", usdc), /expected an amount in USDC/],
      [() => parseAmount("$40", { symbol: "WETH", decimals: 18 }), /expected an amount in WETH/],
      [() => parseAmount("0.0000001", usdc), /expected at most 6 digits/],
      [() => parseAmount("1,234", usdc), /expected an amount without a comma/],
      [() => parseAmount("-1", usdc), /expected an amount such as 40 USDC/],
    ] as const) {
      assert.throws(read, { code: "UNIT_INVALID", message: expected });
    }
  });

  it("formats for people", () => {
    assert.equal(formatAmount(40_250_000n, usdc), "40.25 USDC");
    assert.equal(formatSeconds(5400), "1h 30m");
    assert.equal(formatSeconds(0), "0s");
    assert.equal(formatMiB(65_536), "64Gi");
  });
});

describe("a node's key", () => {
  it("is its chain address, whichever form it comes in", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (bytes) => {
        bytes[0] = 1;
        const account = privateKeyToAccount(`0x${Buffer.from(bytes).toString("hex")}`);
        assert.equal(addressOfPublicKey(account.publicKey), account.address);
        assert.equal(addressOfPublicKey(registryPublicKey(account.publicKey)), account.address);
        assert.equal(addressOfPublicKey(compressedPublicKey(account.publicKey)), account.address);
      }),
      { seed: 22, numRuns: 20 },
    );
  });
});
