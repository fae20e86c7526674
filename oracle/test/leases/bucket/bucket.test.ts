import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  BUCKET_SLOTS,
  bucketBytesOf,
  type Digest,
  MAX_SEALED_BYTES,
  type Manifest,
  type SealedPart,
  slotsFor,
  TaskKey,
} from "@dekuper/protocol";
import { toHex, zeroAddress, zeroHash } from "viem";
import { listBucketCheckpoints } from "../../../../packages/client/src/data/bucket-checkpoints.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { type BucketTransport, createBucketTransport } from "../../../src/leases/bucket/bucket-line.ts";
import { planPacks, totalChunkBytes } from "../../../src/leases/bucket/packs.ts";
import { Uploader } from "../../../src/leases/bucket/uploader.ts";
import { aStore } from "../../stores.ts";

describe("checkpoints in a bucket", () => {
  const PART = 8 * 2 ** 20;
  const partsOf = (from: number, count: number) =>
    new Map(Array.from({ length: count }, (_, at) => [toHex(from + at, { size: 32 }), PART]));

  it("never run out of slots or write over the last two, and send unchanged files once", async () => {
    for (const [count, change] of [
      [10_500, 10_500],
      [10_500, 100],
      [70_000, 70_000],
      [40, 1],
    ] as const) {
      let held: Manifest[] = [];
      for (let sequence = 0; sequence < (change < count ? 40 : 4); sequence++) {
        const { kept, fresh } = await planPacks(partsOf(sequence * change, count), held, BUCKET_SLOTS);
        const taken = held.flatMap(({ packs }) => packs.map(({ slot }) => slot));
        assert.ok(
          fresh.every(({ slot, parts }) => slot > 1 && !taken.includes(slot) && totalChunkBytes(parts) < 5e9),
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
    const store = ({ name, bytes }: SealedPart) => blobs.put("saved/all", name, bytes);
    await new Uploader(file, key, store).grant(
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
      const put: BucketTransport["put"] = async (url, names) => {
        if (events-- === 0) throw new Error("dead");
        files.set(
          new URL(url).pathname.slice(1),
          Buffer.concat(await Promise.all(names.map((name) => blobs.read(name)))),
        );
        if (events-- === 0) throw new Error("dead");
      };
      const upload = new Uploader(file, key, store).upload(
        { kind: "preferred", takenAt, [takenAt % 2 ? "checkpoint" : "output"]: { digest, size: 1, takenAt } },
        new Map([[digest, bytes.length]]),
        { put } as BucketTransport,
        context.signal,
      );
      confirmed = await upload.then(
        () => takenAt,
        () => confirmed,
      );
      const found = await listBucketCheckpoints(bucket as never, key, run, 0);
      for (const one of found)
        for (const name of [one.digest, one.snapshot?.output?.digest ?? one.digest])
          await one.read(name as Digest);
      assert.ok((found[0]?.takenAt ?? 0) >= confirmed);
    }
    assert.ok(confirmed > 30);
  });

  it("have slots for their size when a quarter of each pack stays, and name the limit beyond that", async () => {
    const count = 75 * 512;
    const slots = slotsFor(count * MAX_SEALED_BYTES);
    assert.ok(slots > BUCKET_SLOTS && bucketBytesOf(slots) >= count * MAX_SEALED_BYTES);
    // The most slots are in use when four checkpoints have each left a quarter of their packs, and then all changes twice.
    const quarters = (from: number) => [...partsOf(from * count, count)].filter((_, at) => at % 4 === 0);
    let held: Manifest[] = [];
    for (const sequence of [0, 1, 2, 3, 4, 5]) {
      const old = sequence > 3 ? [] : Array.from({ length: sequence }, (_, at) => quarters(at)).flat();
      const sizes = new Map([...old, ...partsOf(sequence * count, count - old.length)]);
      const { kept, fresh } = await planPacks(sizes, held, slots);
      held = [{ packs: [...kept, ...fresh] } as Manifest, ...held].slice(0, 2);
    }
    await assert.rejects(
      planPacks(partsOf(0, count), [], 70),
      /has 300.0 GiB, and the links are for 4.0 GiB/,
    );
  });

  it("are not asked for at an address of the node's own machine", async (context) => {
    let requests = 0;
    const server = createServer((_, answer) => answer.end(`${++requests}`)).listen(0, "127.0.0.1");
    context.after(() => server.close());
    await once(server, "listening");
    const line = createBucketTransport(await aStore(context), []);
    const part = { pin: "saved/all", offset: 0, parts: [{ name: zeroHash, size: 1 }] };
    for (const host of ["127.0.0.1", "0x7f.1", "[::ffff:127.0.0.1]"]) {
      const url = `http://${host}:${(server.address() as AddressInfo).port}/0?secret`;
      const refusal = { code: "BUCKET_REFUSED", message: /^\S+ leads to \S+, which tasks may not reach$/ };
      await assert.rejects(line.put(url, [], context.signal), refusal);
      await assert.rejects(line.get(url, part, context.signal), refusal);
    }
    assert.equal(requests, 0);
  });
});
