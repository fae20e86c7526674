import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { it } from "node:test";
import { BUCKET_SLOTS, type Digest, type Manifest, TaskKey } from "@dekuper/protocol";
import { toHex, zeroHash } from "viem";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import type { BucketTransport } from "../../../src/leases/bucket/bucket-line.ts";
import { snapshotToUpload } from "../../../src/leases/bucket/buckets.ts";
import { Uploader } from "../../../src/leases/bucket/uploader.ts";

const DAY = 86_400;
/** Each chunk fills a pack. */
const CHUNK_BYTES = 64 * 2 ** 20;
const nameOf = (chunk: number): Digest => toHex(chunk, { size: 32 });

/** An uploader with a bucket that records which chunks each object has, and when it was written. */
async function aBucket() {
  const [key, file] = [new TaskKey(randomBytes(32), zeroHash), join(scratchFolder(), "state")];
  const stored = new Map<Digest | undefined, Uint8Array>();
  const objects = new Map<number, { readonly names: readonly Digest[]; readonly writtenAt: number }>();
  const state = { now: 1_000 * DAY, sent: [] as number[], refused: 0, takenAt: 0 };
  const open = (): Uploader =>
    new Uploader(file, key, async ({ name, bytes }) => void stored.set(name, bytes), {
      now: () => state.now * 1000,
    });
  const put: BucketTransport["put"] = async (url, names) => {
    if (names.includes(nameOf(state.refused))) throw new Error("refused");
    const slot = Number(new URL(url).pathname.slice(1));
    objects.set(slot, { names, writtenAt: state.now });
    if (slot > 1) state.sent.push(...names.map(Number));
  };
  let uploader = open();
  await uploader.grant(
    { base: "https://bucket.example/", query: "", signatures: Array(BUCKET_SLOTS).fill("") },
    1,
  );
  return {
    state,
    objects,
    restart: (): void => {
      uploader = open();
    },
    /** The last chunk gives the snapshot its name, and its time unless `state.takenAt` is set. */
    upload: (chunks: readonly number[], previous?: number): Promise<void> => {
      const infoOf = (chunk: number) => {
        const takenAt = state.takenAt || chunk;
        return {
          kind: "preferred",
          takenAt,
          checkpoint: { digest: nameOf(chunk), size: 1, takenAt },
        } as const;
      };
      return uploader.upload(
        infoOf(chunks.at(-1) ?? 0),
        new Map(chunks.map((chunk) => [nameOf(chunk), CHUNK_BYTES])),
        { put } as BucketTransport,
        new AbortController().signal,
        previous === undefined ? undefined : infoOf(previous),
      );
    },
    /** Returns the chunks that are really in the packs of each manifest, newest first. */
    snapshots: async (): Promise<number[][]> => {
      const manifests: Manifest[] = [];
      for (const sealed of [0, 1].flatMap((slot) => stored.get(objects.get(slot)?.names[0]) ?? []))
        manifests.push(JSON.parse(Buffer.from(await key.open(sealed)).toString()));
      return manifests
        .sort((one, other) => other.sequence - one.sequence)
        .map(({ packs }) =>
          packs
            .flatMap(({ slot }) => objects.get(slot)?.names.map(Number) ?? [])
            .sort((one, other) => one - other),
        );
    },
  };
}

it("the newest snapshot outlives a seven-day lifecycle rule for 30 days, even if the script stops saving", async () => {
  const { state, objects, upload, snapshots, restart } = await aBucket();
  for (let day = 0; day < 30; day++) {
    const chunks = [1, 100 + Math.min(day, 12)];
    await upload(chunks);
    state.now += DAY;
    for (const [slot, { writtenAt }] of objects) if (state.now - writtenAt >= 7 * DAY) objects.delete(slot);
    assert.deepEqual((await snapshots())[0], chunks, `day ${day}`);
    restart();
  }
  assert.equal(state.sent.filter((chunk) => chunk === 1).length, 10);
});

it("a failed pack is sent again without the others, also for a newer snapshot", async () => {
  const { state, upload, snapshots } = await aBucket();
  state.refused = 3;
  for (const chunks of [
    [1, 2, 3, 4],
    [1, 2, 3, 4],
    [2, 5, 3, 6],
  ])
    await assert.rejects(upload(chunks), /refused/);
  state.refused = 0;
  await upload([1, 2, 3, 5, 7]);
  assert.deepEqual(state.sent, [1, 2, 4, 5, 6, 1, 3, 7]); // chunk 5 took the slot of chunk 1
  assert.deepEqual(await snapshots(), [[1, 2, 3, 5, 7]]);
});

for (const takenAt of [0, 1])
  it(`the previous save stays in the bucket while only a log changes${takenAt ? ", also within one second" : ""}`, async () => {
    const { state, upload, snapshots, restart } = await aBucket();
    state.takenAt = takenAt;
    await upload([1, 10]);
    for (const log of [11, 12, 13, 14]) {
      await upload([2, log], 10);
      assert.deepEqual(await snapshots(), [
        [2, log],
        [1, 10],
      ]);
      restart();
    }
    await upload([3, 15], 14);
    assert.deepEqual(await snapshots(), [
      [3, 15],
      [2, 14],
    ]);
  });

it("a moved or resumed lease uploads the snapshot that it started from, unless it soon takes another", () => {
  const checkpoint = { digest: nameOf(1), size: 1, takenAt: 1, trees: [] };
  const record = { startedAt: 1_000, earlier: { attempt: 0, checkpoint } } as never;
  assert.equal(snapshotToUpload(record, 1_599), undefined);
  assert.equal(snapshotToUpload(record, 1_600)?.checkpoint, checkpoint);
});
