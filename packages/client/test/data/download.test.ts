import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { memorySink } from "@dekuper/client";
import { type Digest, MAX_PART_BYTES, type SourceFolder, sealBundle, type TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import { patterned } from "../../../protocol/test/builders.ts";
import { download } from "../../src/data/download.ts";
import { layoutOf } from "../../src/data/layout.ts";
import { bytesFile } from "../../src/data/sources.ts";
import { newSpendingKey, taskKeyOf } from "../../src/model/keys.ts";
import { aBundle, folderOf, type Written } from "../bundle-builder.ts";

const key = newSpendingKey();
const salt: Hex = `0x${"5a".repeat(32)}`;

/** Downloads what workers wrote into one sink, again and again. */
function downloader(sink = memorySink()) {
  const parts = new Map<Digest, Uint8Array>();
  const asked: Digest[] = [];
  const read = async (name: Digest) => {
    asked.push(name);
    return parts.get(name) ?? new Uint8Array();
  };
  const fetch = async (workers: readonly Written[], spec?: Pick<TaskSpec, "workers" | "output">) => {
    const { digest } = await aBundle(taskKeyOf(key, salt), workers, parts);
    asked.length = 0;
    const delivered = await download({ key, bundles: new Map([[0, { bundle: digest, read }]]), sink, spec });
    await sink.commit();
    return delivered;
  };
  const textOf = (path: string) => Buffer.from(sink.files.get(path) ?? []).toString();
  return { fetch, sink, parts, asked, textOf };
}

async function assertCorrupt(bundle: Digest, read: (name: Digest) => Promise<Uint8Array>): Promise<void> {
  const bundles = new Map([[0, { bundle, read }]]);
  await rejects(download({ key, bundles, sink: memorySink() }), { code: "BLOB_CORRUPT" });
}

describe("a bundle that is downloaded", () => {
  it("gives the files and the log of each worker, those of the first one at the top", async () => {
    const { fetch, sink, textOf } = downloader();
    const delivered = await fetch([
      { files: { "model/a": "weights", empty: "" }, log: "epoch 1\n" },
      { files: { "model/a": "others" }, log: "rank 1\n" },
      { log: "" },
    ]);
    deepEqual(delivered.files, [
      { path: "empty", size: 0 },
      { path: "model/a", size: 7 },
      { path: "worker-1/model/a", size: 6 },
    ]);
    deepEqual([textOf("model/a"), textOf("worker-1/model/a")], ["weights", "others"]);
    deepEqual(
      [0, 1, 2].map((rank) => Buffer.from(sink.logBytes(rank)).toString()),
      ["epoch 1\n", "rank 1\n", ""],
    );
  });

  it("reads each part once, and a file that is there already not at all", async () => {
    const { fetch, sink, asked } = downloader();
    const bytes = patterned(MAX_PART_BYTES + 9);
    const folder: SourceFolder = { files: [bytesFile("big", bytes), ...folderOf({ a: "1", b: "2" }).files] };
    await fetch([{ files: folder }]);
    ok(Buffer.from(sink.files.get("big") ?? []).equals(bytes));
    equal(new Set(asked).size, asked.length);
    equal(asked.length, 6); // bundle, root, index, two parts of the large file, one of the others
    await fetch([{ files: { files: [...folder.files, ...folderOf({ c: "3" }).files] } }]);
    equal(asked.length, 4); // the small files share a part, and the large one is there
    equal(sink.files.size, 4);
  });

  it("is refused if it is too large, damaged, or another account's", async () => {
    const { fetch, parts } = downloader();
    const spec = { workers: 1, output: { maxBytes: 4 } };
    await rejects(fetch([{ files: { a: "12345" } }], spec), { code: "RESULT_INVALID" });
    await rejects(fetch([{ log: "x" }, { log: "x" }], spec), { code: "RESULT_INVALID" });
    const { digest } = await aBundle(taskKeyOf(newSpendingKey(), salt), [{ log: "x" }], parts);
    await assertCorrupt(digest, async (name) => parts.get(name) ?? new Uint8Array());
    await assertCorrupt(digest, async () => new Uint8Array(9));
  });
});

it("a log that names one part again and again does not fill the disk", async () => {
  const taskKey = taskKeyOf(key, salt);
  const part = await taskKey.seal(new Uint8Array(9));
  const bundle = await sealBundle(taskKey, [{ log: Array<Digest>(17).fill(part.name) }]);
  const read = async (name: Digest) => (name === part.name ? part : bundle).bytes;
  await assertCorrupt(bundle.name, read);
});

describe("the layout of a result", () => {
  const index = {
    version: 1 as const,
    parts: [],
    files: [],
    links: [],
    folders: [],
    skipped: [],
    unnamed: 0,
  };
  const file = (path: string) => ({ path, mode: 0o644, mtime: 0, size: 0, parts: [] });

  it("leaves out what is in the way of another entry, and links that lead out", () => {
    const links = [
      { path: "up", target: "../x" },
      { path: "good", target: "a" },
      { path: "a/b", target: "c" },
    ];
    const first = { ...index, files: [file("a"), file("worker-1")], links };
    const layout = layoutOf([
      { rank: 0, index: first },
      {
        rank: 1,
        index: { ...index, files: [file("b")], skipped: [{ path: "\u001b[2J", reason: "name" }], unnamed: 3 },
      },
    ]);
    deepEqual(
      layout.files.map(({ path }) => path),
      ["output/a", "output/worker-1"],
    );
    deepEqual(layout.links, [{ path: "output/good", target: "a", origin: { rank: 0 } }]);
    deepEqual(layout.skipped, [
      { path: "up", reason: "link-outside" },
      { path: "a/b", reason: "name" },
      { path: "worker-1/b", reason: "name" },
      { path: "worker-1/?[2J", reason: "name" },
    ]);
    equal(layout.unnamed, 3);
  });
});
