import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { digestOf, openBundle, TaskKey } from "../../src/index.ts";
import {
  deliveryProofOf,
  deliveryProofSchema,
  provenRoot,
  sealBundleWithRoot,
} from "../../src/receipt/delivery-proof.ts";

const digest = (seed: number) => digestOf(Uint8Array.of(seed));
const key = new TaskKey(new Uint8Array(32).fill(7), digest(255));
const bundleOf = (workers: number) => ({
  version: 1 as const,
  workers: Array.from({ length: workers }, () => ({})),
});

describe("a bundle that commits to the root of its files", () => {
  it("opens as any other, and proves the root wherever a block of SHA-256 ends", async () => {
    for (let workers = 1; workers <= 64; workers++) {
      const { name, bytes } = await sealBundleWithRoot(key, bundleOf(workers), digest(workers));
      const proof = deliveryProofSchema.parse(deliveryProofOf(bytes));
      assert.deepEqual(await openBundle(key, bytes), bundleOf(workers));
      assert.equal(provenRoot(name, proof), digest(workers));
      assert.ok(proof.offset >= 64, "the salt stays hidden");
    }
  });

  it("proves nothing after any change of the proof", async () => {
    const { name, bytes } = await sealBundleWithRoot(key, bundleOf(1), digest(1));
    const proof = deliveryProofOf(bytes);
    const { tail } = deliveryProofOf((await sealBundleWithRoot(key, bundleOf(1), digest(2))).bytes);
    for (const change of [{ tail }, { midstate: digest(3) }, { offset: proof.offset + 64 }])
      assert.equal(provenRoot(name, { ...proof, ...change }), undefined);
  });

  it("has another nonce for another root", async () => {
    const nonceFor = async (root: number) =>
      (await sealBundleWithRoot(key, bundleOf(1), digest(root))).bytes.slice(33, 45);
    assert.notDeepEqual(await nonceFor(1), await nonceFor(2));
  });
});
