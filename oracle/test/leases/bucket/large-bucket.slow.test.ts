import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { it } from "node:test";
import {
  canonicalJson,
  checkRequest,
  type Digest,
  MAX_SEALED_BYTES,
  requestBytesOf,
  slotsFor,
  TaskKey,
} from "@dekuper/protocol";
import { toHex, zeroAddress, zeroHash } from "viem";
import { listBucketCheckpoints } from "../../../../packages/client/src/data/bucket-checkpoints.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import type { BucketTransport } from "../../../src/leases/bucket/bucket-line.ts";
import { Uploader } from "../../../src/leases/bucket/uploader.ts";

const PARTS = 2 ** 18;

it("checkpoints of 2 TiB with made-up chunks follow each other in a bucket, over restarts of the daemon", async ({
  signal,
}) => {
  const [key, file] = [new TaskKey(randomBytes(32), zeroHash), join(scratchFolder(), "state")];
  const [stored, files] = [new Map<Digest, Uint8Array>(), new Map<string, readonly Digest[]>()];
  const uploader = () => new Uploader(file, key, async ({ name, bytes }) => void stored.set(name, bytes));
  const signatures = Array(slotsFor(2 ** 41)).fill("0".repeat(64));
  const links = { base: "https://bucket.example/", query: "q", signatures };
  const request = { taskId: zeroHash, index: 0, links };
  assert.ok(canonicalJson(checkRequest("grant", request)).length < requestBytesOf("grant"));
  await uploader().grant(links, 1);
  const put: BucketTransport["put"] = async (url, names) => {
    assert.ok(names.length * MAX_SEALED_BYTES < 5e9);
    files.set(new URL(url).pathname.slice(1), names);
  };
  const slotOf = (path: string) => path.split("/").at(-1) ?? "";
  const bucket = {
    signRead: async (path: string) => slotOf(path),
    read: async (path: string, at: number, size: number) =>
      Buffer.concat(files.get(slotOf(path))?.flatMap((name) => stored.get(name) ?? []) ?? []).subarray(
        at,
        at + size,
      ),
  };
  const nameOf = (takenAt: number, at: number) => toHex(takenAt * PARTS + at, { size: 32 });
  for (const takenAt of [1, 2, 3, 4]) {
    const sizes = new Map(Array.from({ length: PARTS }, (_, at) => [nameOf(takenAt, at), MAX_SEALED_BYTES]));
    const checkpoint = { digest: nameOf(takenAt, 0), size: 2 ** 41, takenAt };
    await uploader().upload(
      { kind: "preferred", takenAt: checkpoint.takenAt, checkpoint },
      sizes,
      { put } as BucketTransport,
      signal,
    );
  }
  const run = { taskId: zeroHash, leases: [{ taskId: zeroHash, index: 0, node: zeroAddress }] };
  const found = await listBucketCheckpoints(bucket as never, key, run, 0);
  assert.deepEqual(
    found.map(({ takenAt }) => takenAt),
    [4, 3],
  );
  for (const { takenAt, link } of found)
    for (let at = 0; at < PARTS; at += 97) {
      const { url, offset } = await link(nameOf(takenAt, at));
      assert.equal(files.get(url)?.[offset / MAX_SEALED_BYTES], nameOf(takenAt, at));
    }
});
