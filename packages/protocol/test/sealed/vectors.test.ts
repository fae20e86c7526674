import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { type Hex, hexToBytes, stringToBytes } from "viem";
import {
  contentDigest,
  type Digest,
  digestOf,
  leafOf,
  MAX_PART_BYTES,
  manifestRoot,
  openIndex,
  openManifest,
  openRoot,
  TaskKey,
} from "../../src/index.ts";

interface Vectors {
  readonly seed: Hex;
  readonly salt: Hex;
  /** `plain` is repeated until it has `length` bytes. Only short ones have the whole `part`. */
  readonly parts: readonly { plain: Hex; length: number; name: Digest; part?: Hex }[];
  readonly tree: { readonly index: string; readonly root: string; readonly name: Digest };
  /** The chunks of an output with a manifest, the root last. */
  readonly output: readonly Hex[];
}

const { seed, salt, parts, tree, output }: Vectors = JSON.parse(
  readFileSync(new URL("../vectors/sealed-parts.json", import.meta.url), "utf8"),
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

  it("is a manifest with the same digests and root here", async () => {
    const chunks = new Map(output.map((chunk) => [digestOf(hexToBytes(chunk)), hexToBytes(chunk)]));
    const read = async (name: Digest) => chunks.get(name) ?? assert.fail(name);
    const root = await openRoot(key, [...chunks.keys()].at(-1) as Digest, read);
    const entries = await openManifest(
      key,
      root.manifest ?? assert.fail(),
      await openIndex(key, root, read),
      read,
    );
    assert.equal(manifestRoot(entries.map(leafOf)), root.manifest?.root);
    const contents = ["hello\n", "", "12", `${"\0".repeat(MAX_PART_BYTES)}end`, "a/b.txt"].map((text) =>
      Buffer.from(text),
    );
    const digests = contents.map((bytes) =>
      contentDigest({ size: bytes.length, read: (at, length) => bytes.subarray(at, at + length) }),
    );
    assert.deepEqual(
      entries.map(({ digest }) => digest),
      await Promise.all(digests),
    );
  });

  it("is a tree that opens here", async () => {
    const sealed = await Promise.all([tree.root, tree.index].map((text) => key.seal(stringToBytes(text))));
    const read = async (name: Digest) => sealed.find((part) => part.name === name)?.bytes ?? new Uint8Array();
    const root = await openRoot(key, tree.name, read);
    const index = await openIndex(key, root, read);
    const { files, links, folders, skipped } = index;
    const { restorable: _, ...fields } = JSON.parse(tree.index);
    assert.deepEqual(index, fields, "a client that rewrites an index must retain what the agent restores");
    const pathsOf = (entries: readonly { path: string }[]) => entries.map(({ path }) => path);
    assert.deepEqual(pathsOf(files), ["a/b.txt", "größe <1>.txt"]);
    assert.deepEqual(
      [pathsOf(links), pathsOf(folders), pathsOf(skipped)],
      [["latest"], ["empty"], ["odd\ufffd", "outside"]],
    );
    assert.deepEqual([root.files, root.size], [2, 8]);
  });
});
