import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { type Digest, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { BlobStore } from "../../src/store/blob-store.ts";
import { type BlobQuotas, createBlobStore } from "../../src/store/blob-store.ts";
import { createLogStore } from "../../src/store/log-store.ts";
import { closeAfter, type Ends } from "../close-after.ts";
import { aPart, type TestPart, taskIdOf } from "../peer/network.ts";

let now = 1_000_000;
async function aStore(t: Ends, quotas: Partial<BlobQuotas> = {}, dir = scratchFolder()): Promise<BlobStore> {
  const clock = { now: () => now * 1000 };
  return closeAfter(t, await createBlobStore({ dir, clock, quotas: { minFreeBytes: 0, ...quotas } }));
}
async function restarted(t: Ends, store: BlobStore, dir: string): Promise<BlobStore> {
  await store.close();
  return aStore(t, {}, dir);
}
const put = (store: BlobStore, { name, bytes }: TestPart, owner = "alice") => store.put(name, bytes, owner);
/** Unlike `has`, it does not make a part stay longer. */
const isHere = (store: BlobStore, { name }: TestPart) =>
  store.read(name).then(
    () => true,
    () => false,
  );

describe("a part", () => {
  it("is there when it was put, and not before", async (t) => {
    const store = await aStore(t);
    const part = aPart("one");
    assert.equal(await store.has(part.name), false);
    await assert.rejects(store.read(part.name), { code: "BLOB_NOT_FOUND" });
    await put(store, part);
    assert.equal(await store.has(part.name), true);
    assert.deepEqual(Buffer.from(await store.read(part.name)), part.bytes);
  });

  it("is refused if its name is wrong, or if it is too long", async (t) => {
    const dir = scratchFolder();
    const store = await aStore(t, {}, dir);
    const wrong = { name: aPart("one").name, bytes: aPart("two").bytes };
    await assert.rejects(put(store, wrong), { code: "BLOB_CORRUPT" });
    await assert.rejects(put(store, aPart(Buffer.alloc(MAX_SEALED_BYTES + 1))), { code: "BLOB_CORRUPT" });
    assert.deepEqual([await readdir(join(dir, "parts")), await readdir(join(dir, "new"))], [[], []]);
  });

  it("may be put by two at once", async (t) => {
    const store = await aStore(t);
    const part = aPart("a".repeat(500_000));
    await Promise.all(["alice", "bob", "alice"].map((owner) => put(store, part, owner)));
    assert.ok(await isHere(store, part));
  });
});

describe("space for data that is not in use yet", () => {
  it("goes to others, the oldest first, once a consumer uses more than they do", async (t) => {
    const store = await aStore(t, { totalBytes: 1_000 });
    const [first, second] = [aPart("a".repeat(400)), aPart("b".repeat(400))];
    await put(store, first, "greedy");
    now += 1;
    await put(store, second, "greedy");
    const small = aPart("c".repeat(300));
    await put(store, small, "modest");
    assert.deepEqual([await isHere(store, first), await isHere(store, second)], [false, true]);
    assert.ok(await isHere(store, small));
  });

  it("is refused to the one who uses most of it", async (t) => {
    const store = await aStore(t, { totalBytes: 1_000 });
    await put(store, aPart("a".repeat(300)), "modest");
    await put(store, aPart("b".repeat(600)), "greedy");
    await assert.rejects(put(store, aPart("c".repeat(200)), "greedy"), { code: "BLOB_QUOTA" });
  });

  it("holds for puts that come at once", async (t) => {
    const store = await aStore(t, { totalBytes: 1_000 });
    const puts = await Promise.allSettled(
      Array.from({ length: 10 }, (_, index) => put(store, aPart(String(index).repeat(400)))),
    );
    assert.equal(puts.filter(({ status }) => status === "fulfilled").length, 2);
  });

  it("does not count what a lease retains, nor what the node makes itself", async (t) => {
    const store = await aStore(t, { totalBytes: 1_000 });
    const input = aPart("a".repeat(900));
    await put(store, input);
    await store.retain([input.name], now + 10);
    const own = aPart(Buffer.alloc(5_000));
    await store.put(own.name, own.bytes);
    await put(store, aPart("b".repeat(900)));
    assert.ok(await isHere(store, input));
  });

  it("counts a part again that no lease retains any longer", async (t) => {
    const store = await aStore(t, { totalBytes: 1_000 });
    const input = aPart("a".repeat(900));
    await put(store, input);
    await store.retain([input.name], now + 10);
    now += 11;
    await store.sweep(now);
    await put(store, aPart("b".repeat(300)), "bob");
    assert.equal(await isHere(store, input), false);
  });

  it("is bounded in parts too", async (t) => {
    const store = await aStore(t, { ownerParts: 2 });
    await put(store, aPart("a"));
    await put(store, aPart("b"));
    await assert.rejects(put(store, aPart("c")), { code: "BLOB_QUOTA" });
    await put(store, aPart("c"), "bob");
  });
});

describe("expiry", () => {
  it("starts again when a part is requested or uploaded again", async (t) => {
    const store = await aStore(t, { looseSeconds: 100 });
    const [asked, again] = [aPart("asked"), aPart("again")];
    await put(store, asked);
    await put(store, again);
    now += 90;
    await store.has(asked.name);
    await put(store, again, "bob");
    now += 90;
    assert.equal(await store.sweep(now), 0);
    await store.touch([asked.name, again.name]);
    assert.equal(await store.sweep(now + 90), 0);
    now += 101;
    assert.equal(await store.sweep(now), 2);
    assert.equal(await isHere(store, again), false);
  });

  it("takes loose parts after a while, and retained ones after the later of their times", async (t) => {
    const store = await aStore(t, { looseSeconds: 100 });
    const [loose, kept] = [aPart("loose"), aPart("kept")];
    await put(store, loose);
    await put(store, kept);
    await store.retain([kept.name, aPart("not here").name], now + 1_000);
    await store.retain([kept.name], now + 500);
    assert.equal(await store.sweep(now + 99), 0);
    assert.equal(await store.sweep(now + 101), 1);
    assert.deepEqual([await isHere(store, loose), await isHere(store, kept)], [false, true]);
    assert.equal(await store.sweep(now + 999), 0);
    assert.equal(await store.sweep(now + 1_001), 1);
  });

  it("spares thousands of parts that one call retains", async (t) => {
    const store = await aStore(t, { looseSeconds: 100 });
    const parts = Array.from({ length: 2_000 }, (_, index) => aPart(`part ${index}`));
    await Promise.all(parts.map((part) => put(store, part)));
    await store.retain(
      parts.slice(1).map(({ name }) => name),
      now + 1_000,
    );
    assert.equal(await store.sweep(now + 101), 1);
    assert.equal(await store.sweep(now + 1_001), 1_999);
  });
});

describe("after a crash", () => {
  it("every part that was put is there, and the log goes on after its last line", async (t) => {
    const dir = scratchFolder();
    const program = fileURLToPath(new URL("./write-until-killed.ts", import.meta.url));
    const child = spawn(process.execPath, [program, dir], { stdio: ["ignore", "pipe", "inherit"] });
    const exited = new Promise((resolve) => child.once("exit", resolve));
    const told: Digest[] = [];
    for await (const line of createInterface({ input: child.stdout })) {
      told.push(line as Digest);
      if (told.length === 20) child.kill("SIGKILL");
    }
    await exited;

    const store = await aStore(t, {}, join(dir, "parts"));
    for (const name of told) assert.equal((await store.read(name)).length, 100_000);
    assert.deepEqual(await readdir(join(dir, "parts", "new")), []);
    const logs = closeAfter(t, createLogStore({ dir: join(dir, "logs"), secret: Buffer.alloc(32, 1) }));
    const log = { taskId: taskIdOf(1), index: 0, rank: 0 };
    await logs.append(log, Buffer.from("again\n"));
    const lines = (await text(logs.whole(log))).split("\n");
    assert.ok(lines.length >= told.length + 2);
    const expected = lines.slice(0, -2).map((_, index) => `line ${index}`);
    assert.deepEqual(lines, [...expected, "again", ""]);
  });

  it("a file without a row counts, and a row without its file does not", async (t) => {
    const dir = scratchFolder();
    const store = await aStore(t, {}, dir);
    const [lost, found] = [aPart("lost"), aPart("found")];
    await put(store, lost);
    const at = ({ name }: TestPart) => join(dir, "parts", name.slice(2));
    await writeFile(at(found), found.bytes);
    await rm(at(lost));
    await writeFile(join(dir, "new", "half"), "x");
    const again = await restarted(t, store, dir);
    assert.deepEqual([await again.has(found.name), await again.has(lost.name)], [true, false]);
    assert.deepEqual(await readdir(join(dir, "new")), []);
  });

  it("what a lease retains is still retained", async (t) => {
    const dir = scratchFolder();
    const store = await aStore(t, {}, dir);
    const input = aPart("kept");
    await put(store, input);
    await store.retain([input.name], now + 10_000);
    const again = await restarted(t, store, dir);
    await again.sweep(now + 9_000);
    assert.ok(await isHere(again, input));
  });
});
