import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { stringToBytes } from "viem";
import {
  type Digest,
  encoded,
  FolderTree,
  MAX_PART_BYTES,
  openBundle,
  openIndex,
  openRoot,
  partsOf,
  type SealedTree,
  type SourceFile,
  sealBundle,
  sealTree,
  staysInside,
  TaskKey,
  type TreeIndex,
} from "../../src/index.ts";
import { patterned } from "../builders.ts";

const key = new TaskKey(new Uint8Array(32).fill(1), `0x${"5a".repeat(32)}`);

function fileOf(path: string, bytes: Uint8Array, mtime = 5): SourceFile {
  return {
    path,
    mode: 0o640,
    mtime,
    size: bytes.length,
    read: (offset, length) => bytes.subarray(offset, offset + length),
  };
}
const text = (path: string, content: string) => fileOf(path, stringToBytes(content));

async function opened(tree: SealedTree) {
  const parts = new Map<Digest, Uint8Array>();
  for (const part of tree.parts) parts.set(part.name, await part.seal());
  const read = async (name: Digest) => parts.get(name) ?? new Uint8Array();
  const root = await openRoot(key, tree.root, read);
  const index = await openIndex(key, root, read);
  const content = async (path: string) => {
    const pieces = index.files.find((file) => file.path === path)?.parts ?? [];
    const plain = pieces.map(async ([part, offset, length]) =>
      (await key.open(await read(index.parts[part] as Digest))).subarray(offset, offset + length),
    );
    return Buffer.concat(await Promise.all(plain));
  };
  return { root, index, read, content };
}

describe("a folder sealed as a tree", () => {
  it("holds every file, the small ones together in one part and a large one cut each 8 MiB", async () => {
    const data = patterned(MAX_PART_BYTES + 1_000);
    const tree = await sealTree(key, {
      files: [text("b", "bb"), fileOf("big", data), text("a/x", "a"), text("empty", "")],
    });
    const { root, index, content } = await opened(tree);
    assert.deepEqual(
      index.files.map(({ path, size, parts }) => [path, size, parts.length]),
      [
        ["a/x", 1, 1],
        ["b", 2, 1],
        ["big", data.length, 2],
        ["empty", 0, 0],
      ],
    );
    assert.equal(index.parts.length, 3);
    assert.ok((await content("big")).equals(data));
    assert.equal(`${await content("b")}`, "bb");
    assert.deepEqual([root.files, root.size], [4, data.length + 3]);
    assert.equal(
      tree.size,
      tree.parts.reduce((sum, { size }) => sum + size, 0),
    );
  });

  it("keeps modes, dates, links and empty folders", async () => {
    const links = [{ path: "latest", target: "a" }];
    const folders = [{ path: "logs", mode: 0o700 }];
    const { index } = await opened(await sealTree(key, { files: [text("a", "1")], links, folders }));
    assert.deepEqual([index.links, index.folders], [links, folders]);
    assert.deepEqual([index.files[0]?.mode, index.files[0]?.mtime], [0o640, 5]);
  });

  it("is the same tree each time, and names its content the same under each key", async () => {
    const seal = (by: TaskKey, mtime: number, content = "1") =>
      sealTree(by, { files: [fileOf("a", stringToBytes(content), mtime), text("b", "2")] });
    const tree = await seal(key, 5);
    assert.equal((await seal(key, 5)).root, tree.root);
    const other = new TaskKey(new Uint8Array(32).fill(2), key.salt);
    assert.notEqual((await seal(other, 6)).root, tree.root);
    assert.equal((await seal(other, 6)).content, tree.content);
    assert.notEqual((await seal(key, 5, "3")).content, tree.content);
  });

  it("seals each part once while it is sent, and all holes of a sparse file as one part", async () => {
    const data = new Uint8Array(4 * MAX_PART_BYTES);
    data.fill(7, 0, 9);
    let reads = 0;
    const file: SourceFile = {
      ...fileOf("disk", data),
      room: 4096,
      isHole: async (offset) => offset > 0,
      read: (offset, length) => {
        reads++;
        return data.subarray(offset, offset + length);
      },
    };
    const tree = new FolderTree(key, { files: [file] });
    assert.equal(tree.room, 2 * 4096);
    const names: Digest[] = [];
    for (const part of tree.contents) names.push((await part.named()).name);
    assert.equal(reads, 2);
    assert.equal(new Set(names).size, 2);
    const { index, content } = await opened(await tree.sealed());
    assert.equal(index.parts.length, 2);
    assert.ok((await content("disk")).equals(data));
  });

  it("fails if a large file is rewritten while it is sent", async () => {
    const file = { ...fileOf("a", patterned(MAX_PART_BYTES + 1)), isRewritten: async () => true };
    await assert.rejects(sealTree(key, { files: [file] }), { code: "INPUT_CHANGED" });
  });

  it("fails if a file changes between sealing and sending", async () => {
    const bytes = stringToBytes("before");
    const [part] = (await sealTree(key, { files: [fileOf("a", bytes)] })).parts;
    bytes[0] = 0;
    await assert.rejects(async () => part?.seal(), { code: "INPUT_CHANGED", message: /^a changed/ });
    const short = { ...text("b", "1"), size: 2 };
    await assert.rejects(sealTree(key, { files: [short] }), { code: "INPUT_CHANGED" });
  });
});

describe("an index from another side", () => {
  const index: TreeIndex = {
    version: 1,
    parts: [`0x${"11".repeat(32)}`],
    files: [{ path: "a", mode: 0o644, mtime: 0, size: 3, parts: [[0, 0, 3]] }],
    links: [],
    folders: [],
    skipped: [],
    unnamed: 0,
  };
  const open = async (change: object) => {
    const part = await key.seal(encoded({ ...index, ...change }));
    return openIndex(key, { version: 1, index: [part.name], files: 1, size: 3 }, async () => part.bytes);
  };

  it("is refused if a file lies elsewhere, or its parts do not add up", async () => {
    assert.deepEqual(await open({ later: true }), index);
    const [file] = index.files;
    for (const change of [{ path: "../a" }, { size: 4 }, { parts: [[1, 0, 3]] }, { mode: 0o4755 }])
      await assert.rejects(open({ files: [{ ...file, ...change }] }), { code: "BLOB_CORRUPT" });
  });
});

describe("a bundle", () => {
  it("is refused if its index would not fit into memory", async () => {
    const { name, bytes } = await key.seal(new Uint8Array(MAX_PART_BYTES));
    const index = Array<Digest>(257).fill(name);
    const root = await key.seal(encoded({ version: 1, index, files: 1, size: 3 }));
    const read = async (part: Digest) => (part === name ? bytes : root.bytes);
    await assert.rejects(openRoot(key, root.name, read), { code: "BLOB_CORRUPT" });
  });

  it("names tree and log of each worker, and with them every part", async () => {
    const tree = await sealTree(key, { files: [text("a", "1")] });
    const workers = [{ tree: tree.root, log: [tree.root] }, {}];
    const { bytes } = await sealBundle(key, workers);
    assert.deepEqual((await openBundle(key, bytes)).workers, workers);
    const { read } = await opened(tree);
    const names = tree.parts.map(({ name }) => name);
    assert.deepEqual(new Set(await partsOf(key, tree.root, read)), new Set(names));
  });
});

describe("a link", () => {
  it("stays inside its tree, wherever other links lead", () => {
    for (const target of ["b", "./b", "../b", "x/y"])
      assert.equal(staysInside("a/link", target), true, target);
    for (const target of ["", "/etc", "../../b", "x/../b"])
      assert.equal(staysInside("a/link", target), false, target);
  });
});
