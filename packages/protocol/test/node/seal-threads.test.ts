import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { MAX_PART_BYTES, MAX_SEALED_BYTES, type SourceFile, sealTree, TaskKey } from "../../src/index.ts";
import { openInThread, threadSealer } from "../../src/node/index.ts";
import { scratchFolder } from "../scratch.ts";

const key = new TaskKey(new Uint8Array(32).fill(1), `0x${"02".repeat(32)}`);

describe("sealing in threads", () => {
  const dir = scratchFolder();

  const fileOf = async (path: string, bytes: Uint8Array): Promise<SourceFile> => {
    const onDisk = join(dir, path);
    await writeFile(onDisk, bytes);
    const read = (offset: number, length: number) => bytes.subarray(offset, offset + length);
    return { path, size: bytes.length, mode: 0o644, mtime: 0, onDisk, read };
  };

  it("gives the same tree and the same parts as sealing here", async () => {
    const small = Array.from({ length: 3 }, (_, index) => fileOf(`small-${index}`, randomBytes(600_000)));
    const files = await Promise.all([fileOf("large", randomBytes(2 * MAX_PART_BYTES + 5)), ...small]);
    const [here, there] = [await sealTree(key, { files }), await sealTree(key, { files }, threadSealer(key))];
    assert.equal(there.root, here.root);
    assert.equal(there.content, here.content);
    const memory = new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES));
    for (const { name, seal, size } of there.parts)
      for (const bytes of [await seal(memory), await seal()]) {
        assert.equal(`0x${createHash("sha256").update(bytes).digest("hex")}`, name);
        assert.equal(bytes.length, size);
      }
  });

  it("opens a part where it lies, and says if it was changed", async () => {
    const plain = randomBytes(2 ** 21);
    const { bytes } = await key.seal(plain);
    const open = () => {
      const memory = new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES));
      memory.set(bytes);
      return openInThread(key, memory.subarray(0, bytes.length), memory);
    };
    assert.ok(Buffer.from(await open()).equals(plain));
    bytes[100] = (bytes[100] ?? 0) ^ 1;
    await assert.rejects(open(), { code: "BLOB_CORRUPT" });
  });

  it("fails if a file changes, becomes shorter or disappears before it is sent", async () => {
    const file = await fileOf("a", randomBytes(2 ** 21));
    const { parts } = await sealTree(key, { files: [file] }, threadSealer(key));
    const refused = () =>
      assert.rejects(async () => parts[0]?.seal(), { code: "INPUT_CHANGED", message: /^a changed/ });
    await writeFile(join(dir, "a"), randomBytes(2 ** 21));
    await refused();
    await writeFile(join(dir, "a"), "short");
    await refused();
    await rm(join(dir, "a"));
    await refused();
  });
});
