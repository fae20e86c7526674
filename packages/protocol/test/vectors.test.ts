import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { type Hex, hexToBytes, stringToBytes } from "viem";
import { type Digest, openIndex, openRoot, TaskKey } from "../src/index.ts";

interface Vectors {
  readonly seed: Hex;
  readonly salt: Hex;
  /** `plain` is repeated until it has `length` bytes. Only short ones have the whole `part`. */
  readonly parts: readonly { plain: Hex; length: number; name: Digest; part?: Hex }[];
  readonly tree: { readonly index: string; readonly root: string; readonly name: Digest };
}

const { seed, salt, parts, tree }: Vectors = JSON.parse(
  readFileSync(new URL("vectors/sealed-parts.json", import.meta.url), "utf8"),
);
const key = new TaskKey(hexToBytes(seed), salt);

describe("what the pod agent seals", () => {
  for (const { plain, length, name, part } of parts)
    it(`is the same part here, of ${length} bytes`, async () => {
      const sealed = await key.seal(
        length === 0 ? new Uint8Array() : Buffer.alloc(length, hexToBytes(plain)),
      );
      assert.equal(sealed.name, name);
      if (part !== undefined) assert.deepEqual(sealed.bytes, hexToBytes(part));
    });

  it("is a tree that opens here", async () => {
    const sealed = await Promise.all([tree.root, tree.index].map((text) => key.seal(stringToBytes(text))));
    const read = async (name: Digest) => sealed.find((part) => part.name === name)?.bytes ?? new Uint8Array();
    const root = await openRoot(key, tree.name, read);
    const { files, links, folders, skipped } = await openIndex(key, root, read);
    const pathsOf = (entries: readonly { path: string }[]) => entries.map(({ path }) => path);
    assert.deepEqual(pathsOf(files), ["a/b.txt", "größe <1>.txt"]);
    assert.deepEqual(
      [pathsOf(links), pathsOf(folders), pathsOf(skipped)],
      [["latest"], ["empty"], ["outside"]],
    );
    assert.deepEqual([root.files, root.size], [2, 8]);
  });
});
