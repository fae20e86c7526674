import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { inspect } from "node:util";
import type { Hex } from "viem";
import { digestOf, MAX_PART_BYTES, requireName, sealedSalt, TaskKey } from "../../src/index.ts";

const salt: Hex = `0x${"5a".repeat(32)}`;
const seed = randomBytes(32);
const key = new TaskKey(seed, salt);

describe("a part sealed under a task's key", () => {
  for (const size of [0, 1, 100_000, MAX_PART_BYTES])
    it(`opens again, of ${size} bytes, and has the size that was computed before`, async () => {
      const plain = randomBytes(size);
      const { name, bytes } = await key.seal(plain);
      assert.equal(name, digestOf(bytes));
      assert.equal(sealedSalt(bytes), salt);
      assert.ok(Buffer.from(await key.open(bytes)).equals(plain));
      assert.ok(Buffer.from(await key.open(bytes, bytes)).equals(plain), "in the memory where it lies");
    });

  it("is the same each time, and another one under another key", async () => {
    const plain = randomBytes(1_000);
    const part = await key.seal(plain);
    assert.deepEqual(await new TaskKey(seed, salt).seal(plain), part);
    for (const other of [new TaskKey(randomBytes(32), salt), new TaskKey(seed, `0x${"5b".repeat(32)}`)]) {
      const sealed = await other.seal(plain);
      assert.notEqual(sealed.name, part.name);
      assert.equal(sealed.plain, part.plain);
      await assert.rejects(other.open(part.bytes), { code: "BLOB_CORRUPT" });
    }
  });

  it("does not open when it was cut or changed", async () => {
    const { name, bytes } = await key.seal(randomBytes(100));
    const bad = [0, 64, 65, 80, bytes.length - 1].map((length) => bytes.subarray(0, length));
    for (const at of [0, 1, 40, 66, 100, bytes.length - 1]) {
      const changed = bytes.slice();
      changed[at] = (changed[at] ?? 0) ^ 1;
      bad.push(changed);
    }
    for (const part of bad) {
      await assert.rejects(key.open(part), { code: "BLOB_CORRUPT" });
      await assert.rejects(key.open(part, new Uint8Array(200)), { code: "BLOB_CORRUPT" });
      await assert.rejects(requireName(name, part), { code: "BLOB_CORRUPT" });
    }
  });

  it("is under a secret that neither a log nor JSON shows", () => {
    const hex = seed.toString("hex");
    for (const shown of [
      JSON.stringify(key),
      inspect(key, { showHidden: true }),
      String(key),
      JSON.stringify({ ...key }),
    ])
      assert.ok(!shown.includes(hex) && !shown.includes(seed.toJSON().data.join(",")), shown);
    assert.deepEqual(Buffer.from(key.reveal()), seed);
    assert.throws(() => new TaskKey(randomBytes(31), salt), { code: "TASK_KEY_INVALID" });
  });
});
