import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { describe, it } from "node:test";
import { BUCKET_SLOTS, type Digest, type Manifest, TaskKey } from "@dekuper/protocol";
import { toHex, zeroAddress, zeroHash } from "viem";
import { checkpointsIn } from "../../../packages/client/src/data/bucket-checkpoints.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { BucketLine } from "../../src/bucket/bucket-line.ts";
import { bytesOf, planPacks } from "../../src/bucket/packs.ts";
import { Uploader } from "../../src/bucket/uploader.ts";
import { aStore } from "../stores.ts";

describe("checkpoints in a bucket", () => {
  const PART = 8 * 2 ** 20;
  const partsOf = (from: number, count: number) =>
    new Map(Array.from({ length: count }, (_, at) => [toHex(from + at, { size: 32 }), PART]));

  it("never run out of slots or write over the last two, and send unchanged files once", () => {
    for (const [count, change] of [
      [10_500, 10_500],
      [10_500, 100],
      [70_000, 70_000],
      [40, 1],
    ] as const) {
      let held: Manifest[] = [];
      for (let sequence = 0; sequence < (change < count ? 40 : 4); sequence++) {
        const { kept, fresh } = planPacks(partsOf(sequence * change, count), held);
        const taken = held.flatMap(({ packs }) => packs.map(({ slot }) => slot));
        assert.ok(
          fresh.every(({ slot, parts }) => slot > 1 && !taken.includes(slot) && bytesOf(parts) < 5e9),
        );
        if (sequence > 0) assert.ok(fresh.flatMap(({ parts }) => parts).length <= change + count / 16);
        held = [{ packs: [...kept, ...fresh] } as Manifest, ...held].slice(0, 2);
      }
    }
  });

  it("stay whole when the daemon dies at any request, whether or not that has arrived", async (context) => {
    const dir = scratchFolder();
    const blobs = await aStore(context, { dir });
    const [key, file, files] = [
      new TaskKey(randomBytes(32), zeroHash),
      join(dir, "state"),
      new Map<string, Buffer>(),
    ];
    new Uploader(file, key, blobs).grant(
      { base: "https://bucket.example/", query: "secret", signatures: Array(BUCKET_SLOTS).fill("") },
      1,
    );
    assert.ok(!(await readFile(file)).includes("secret"));
    const bucket = {
      read: async (path: string, at: number, size: number) =>
        files.get(path.split("/").at(-1) ?? "")?.subarray(at, at + size),
    };
    const run = { taskId: zeroHash, leases: [{ taskId: zeroHash, index: 0, node: zeroAddress }] };
    let confirmed = 0;
    for (let takenAt = 1; takenAt <= 40; takenAt++) {
      const { name: digest, bytes } = await key.seal(randomBytes(100));
      await blobs.put("saved/all", digest, bytes);
      let events = (takenAt * 3) % 7;
      const put: BucketLine["put"] = async (url, _, body) => {
        if (events-- === 0) throw new Error("dead");
        files.set(new URL(url).pathname.slice(1), await buffer(Readable.from(body)));
        if (events-- === 0) throw new Error("dead");
      };
      const upload = new Uploader(file, key, blobs).upload(
        { digest, size: 1, takenAt },
        new Map([[digest, bytes.length]]),
        { put } as BucketLine,
        context.signal,
      );
      confirmed = await upload.then(
        () => takenAt,
        () => confirmed,
      );
      const found = await checkpointsIn(bucket as never, key, run, 0);
      for (const one of found) await one.read(one.digest as Digest);
      assert.ok((found[0]?.takenAt ?? 0) >= confirmed);
    }
    assert.ok(confirmed > 30);
  });
});
