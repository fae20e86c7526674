import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Digest } from "@dekuper/protocol";
import { downloadPack } from "../../../src/leases/bucket/pack-download.ts";

const SIZE = 8 * 2 ** 20;

/** Returns the missing chunks, and each request's first chunk and length. */
async function download(positions: readonly number[], stored: Digest[], damaged?: Digest) {
  const requests: string[] = [];
  const chunks = positions.map((at) => ({ digest: `0x${at}` as const, offset: at * SIZE, size: SIZE }));
  const missing = await downloadPack(chunks, {
    pin: async (names) => names.filter((name) => !stored.includes(name)),
    download: async ({ offset, size, parts }) => {
      requests.push(`${offset / SIZE}+${size / SIZE}`);
      for (const { name } of parts) stored.push(name === damaged ? assert.fail("damaged") : name);
    },
  });
  return { missing, requests };
}

describe("a pack's download", () => {
  it("reads adjacent chunks together, and skips gaps, repeats and what the store has", async () => {
    assert.deepEqual(await download([20, 20, ...Array(12).keys()], ["0x1"]), {
      missing: [],
      requests: ["0+1", "2+8", "10+2", "20+1"],
    });
  });

  it("reports the rest after a failure, and fails once nothing more arrives", async () => {
    const stored: Digest[] = [];
    assert.deepEqual((await download([7, 5, 6], stored, "0x6")).missing, [0, 2]);
    await assert.rejects(download([7, 5, 6], stored, "0x6"), /damaged/);
  });
});
