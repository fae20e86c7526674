import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { DekuperError, MAX_PART_BYTES, type RunStatus } from "@dekuper/protocol";
import { sha256, stringToBytes } from "viem";
import type { ResultSink } from "../../../src/data/sink.ts";
import { newSpendingKey, taskKeyOf } from "../../../src/model/keys.ts";
import type { BackupStorage } from "../../../src/run/backup/storage.ts";
import { RunCopies } from "../../../src/run/memory/copies.ts";

const SALT = sha256(stringToBytes("salt"));

/** A disk with a quota, and a way to open a page on it. */
function aDisk(quota = Number.POSITIVE_INFINITY) {
  const entries = new Map<string, Uint8Array>();
  const used = (): number => [...entries.values()].reduce((sum, { length }) => sum + length, 0);
  const storage: BackupStorage = {
    namesStartingWith: async (prefix) => [...entries.keys()].filter((name) => name.startsWith(prefix)),
    read: async (name) => entries.get(name),
    write: async (name, bytes) => {
      if (used() + bytes.length > quota)
        throw new DekuperError("DISK_FULL", "Full.", { details: { path: "" } });
      entries.set(name, bytes.slice());
    },
    delete: async (names) => void names.map((name) => entries.delete(name)),
  };
  const own = newSpendingKey();
  return { entries, used, open: (key = own) => new RunCopies({ storage, key: taskKeyOf(key, SALT) }) };
}

/** Writes a version without committing it, and returns the paths that the sink lacked. A number is a hole. */
async function write(
  sink: ResultSink,
  files: Record<string, (string | Buffer | number)[]>,
): Promise<string[]> {
  await sink.begin(SALT);
  const written = [];
  for (const [path, pieces] of Object.entries(files)) {
    const content = sha256(stringToBytes(pieces.map((piece) => `${piece}`.slice(0, 99)).join()));
    const file = { path, size: 1, mode: 0o640, mtime: 7, content };
    if (await sink.has(file)) continue;
    written.push(path);
    const to = await sink.file(file);
    for (const piece of pieces)
      await (typeof piece === "number" ? to.hole?.(piece) : to.write(Buffer.from(piece)));
    await to.close();
  }
  return written;
}

async function textsOf({ output }: RunCopies): Promise<Record<string, string>> {
  const { files = [], shadowed = [] } = (await output.copy?.()) ?? {};
  const read = [...files, ...shadowed].map(async ({ path, size, read }) => [
    path.split("/").at(-1),
    Buffer.from(await read(0, size)).toString(),
  ]);
  return Object.fromEntries(await Promise.all(read));
}

async function saveCheckpoint(copies: RunCopies, site: number, ...chunks: string[]): Promise<void> {
  const store = copies.checkpoints(site);
  const parts = chunks.map((text) => ({ name: sha256(stringToBytes(text)), size: text.length }));
  for (const text of chunks) await store.save(sha256(stringToBytes(text)), stringToBytes(text));
  await store.commit({ digest: SALT, size: 1, takenAt: 1, parts });
  await store.retain(new Set());
}

async function checkpointOf(copies: RunCopies, site: number): Promise<string[]> {
  const store = copies.checkpoints(site);
  const { parts = [] } = (await store.newest()) ?? {};
  return Promise.all(parts.map(async ({ name }) => Buffer.from(await store.read(name)).toString()));
}

describe("a page's backup of a run", () => {
  it("has no limit of size, unlike copies in memory", () => {
    const huge = [{ checkpoint: { size: 2 ** 40 } } as RunStatus];
    const pages = [aDisk().open(), new RunCopies()];
    for (const copies of pages) copies.measure(huge);
    assert.deepEqual([pages[0]?.fits, pages[1]?.fits], [true, false]);
  });

  it("gives the next page each site's newest checkpoint, and retains no other", async () => {
    const disk = aDisk();
    const first = disk.open();
    await saveCheckpoint(first, 1, "old", "same");
    await saveCheckpoint(first, 10, "other site");
    await saveCheckpoint(first, 1, "new", "same");
    const next = disk.open();
    assert.deepEqual(await checkpointOf(next, 1), ["new", "same"]);
    assert.deepEqual(await checkpointOf(next, 10), ["other site"]);
    assert.equal(await next.checkpoints(1).size(sha256(stringToBytes("old"))), undefined);
  });

  it("keeps the earlier checkpoint and frees the partial one when the quota is reached", async () => {
    const disk = aDisk(1_000);
    const copies = disk.open();
    await saveCheckpoint(copies, 0, "old");
    const before = disk.used();
    await assert.rejects(saveCheckpoint(copies, 0, "a".repeat(500), "b".repeat(500)), { code: "DISK_FULL" });
    assert.deepEqual([await checkpointOf(disk.open(), 0), disk.used()], [["old"], before]);
  });

  it("stores the output encrypted, and only the metrics in memory", async () => {
    const disk = aDisk();
    const copies = disk.open();
    await write(copies.output, { "output/metrics.jsonl": ["loss"], "private/token": ["hf_", "secret"] });
    await copies.output.commit();
    assert.deepEqual([...copies.output.files.keys()], ["metrics.jsonl"]);
    assert.deepEqual(await textsOf(disk.open()), { "metrics.jsonl": "loss", token: "hf_secret" });
    assert.doesNotMatch(Buffer.concat([...disk.entries.values()]).toString(), /secret|token|loss/);
    assert.deepEqual(await textsOf(disk.open(newSpendingKey())), {});
  });

  it("keeps the last whole output if a page closes, and then downloads only what has changed", async () => {
    const disk = aDisk();
    const { output } = disk.open();
    await write(output, { "output/same": ["1"], "output/changed": ["x".repeat(9_000)] });
    await output.commit();
    await write(output, { "output/same": ["1"], "output/changed": ["y".repeat(9_000)] });
    const next = disk.open();
    assert.equal((await textsOf(next)).changed?.[0], "x");
    const lacked = await write(next.output, { "output/same": ["1"], "output/changed": ["z"] });
    await next.output.commit();
    assert.deepEqual([lacked, await textsOf(next)], [["output/changed"], { same: "1", changed: "z" }]);
    assert.ok(disk.used() < 9_000);
  });

  it("reads any range of a file with several chunks and a hole", async () => {
    const { output } = aDisk().open();
    const large = randomBytes(MAX_PART_BYTES + 3);
    await write(output, { "output/model": [large, 4, "end"] });
    await output.commit();
    const [file = assert.fail()] = (await output.copy?.())?.files ?? [];
    assert.deepEqual([file.size, file.mode, file.mtime], [large.length + 7, 0o640, 7]);
    assert.deepEqual(
      Buffer.from(await file.read(MAX_PART_BYTES - 2, 11)),
      Buffer.concat([large.subarray(-5), Buffer.alloc(4), Buffer.from("en")]),
    );
  });

  it("is left alone by a page that only shows the run", async () => {
    const disk = aDisk();
    const { output } = disk.open();
    await write(output, { "output/model": ["weights"] });
    await output.commit();
    const viewer = Object.assign(disk.open(), { isWanted: false });
    assert.deepEqual(await write(viewer.output, { "output/other": ["x"] }), []);
    await viewer.output.commit();
    assert.deepEqual(await textsOf(viewer), { model: "weights" });
  });
});
