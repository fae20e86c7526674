import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { it } from "node:test";
import { sealTree, TaskKey } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { saveTimeOf } from "../../src/leases/save-time.ts";
import type { StoredBundle } from "../../src/storage/journal/leases.ts";
import { aLease } from "../storage/journal/builders.ts";
import { aStore } from "../stores.ts";

it("a snapshot's save is dated by its large files, first in CHECKPOINT_DIR, and never by a log", async (t) => {
  const [key, blobs] = [new TaskKey(randomBytes(32), zeroHash), await aStore(t)];
  const aBundle = async (
    ...entries: readonly [path: string, size: number, mtime: number][]
  ): Promise<StoredBundle> => {
    const read = (_: number, length: number): Uint8Array => Buffer.alloc(length, 1);
    const { root, parts } = await sealTree(key, {
      files: entries.map(([path, size, mtime]) => ({ path, size, mtime, mode: 0o644, read })),
    });
    for (const part of parts) await blobs.put("saved/all", part.name, await part.seal());
    return { digest: root, size: 1, takenAt: 1, trees: [null, { root, size: 1 }] };
  };
  const output = await aBundle(["last.pt", 2 ** 20, 2], ["eval.json", 9, 3], ["train.log", 2 ** 20, 4]);
  assert.equal(await saveTimeOf(aLease(), { output }, key, blobs), 2);
  assert.equal(
    await saveTimeOf(
      aLease(),
      { output, checkpoint: await aBundle(["step", 1, 1], ["log.txt", 1, 5]) },
      key,
      blobs,
    ),
    1,
  );
  assert.equal(await saveTimeOf(aLease(), {}, key, blobs), undefined);
  assert.deepEqual(
    (await blobs.pins("")).map(({ readAt }) => readAt),
    [0],
  );
  await blobs.drop(["saved/all"]);
  assert.equal(await saveTimeOf(aLease(), { output }, key, blobs), undefined);
});
