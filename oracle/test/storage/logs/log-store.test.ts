import assert from "node:assert/strict";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import type { LogId, LogStore } from "../../../src/storage/logs/log-store.ts";
import { createLogStore } from "../../../src/storage/logs/log-store.ts";
import { closeAfter, type Ends } from "../../close-after.ts";
import { taskIdOf } from "../../peers/network.ts";

const DAY = 86_400;
const secret = Buffer.alloc(32, 7);
const bounds = { first: 30, last: 30, record: 10 };
const never = new AbortController().signal;

const root = scratchFolder();
let logsMade = 0;

const aLog = (): LogId => ({ taskId: taskIdOf(++logsMade), index: 0, rank: 3 });
const aStore = (t: Ends, dir = root) => closeAfter(t, createLogStore({ dir, secret, bounds }));
const say = (store: LogStore, log: LogId, text: string, at?: number) =>
  store.append(log, Buffer.from(text), at);
const wholeOf = async (store: LogStore, log: LogId) => (await buffer(store.whole(log))).toString();
async function readFrom(store: LogStore, log: LogId, offset: number): Promise<[number, string]> {
  const read = await store.read(log, { offset, follow: false, signal: never });
  return [read.offset, (await buffer(read.bytes)).toString()];
}
const digits = (from: number, count: number) =>
  Array.from({ length: count }, (_, index) => (from + index) % 10).join("");

describe("a worker's log", () => {
  it("is read from any byte, and is whole after its end", async (t) => {
    const [store, log] = [aStore(t), aLog()];
    assert.equal(await store.size(log), undefined);
    assert.equal(await wholeOf(store, log), "");
    await say(store, log, "one two three");
    await say(store, log, " four");
    assert.deepEqual(await readFrom(store, log, 4), [4, "two three four"]);
    assert.equal((await store.size(log))?.ended, false);
    await store.end(log);
    const { bytes, ended, writtenAt } = (await store.size(log)) ?? {};
    assert.deepEqual([bytes, ended], [18, true]);
    assert.ok(Math.abs((writtenAt ?? 0) - Date.now() / 1000) < 60);
    assert.equal(await wholeOf(aStore(t), log), "one two three four", "also after a restart");
  });

  it("is followed as it grows, until it ends", async (t) => {
    const [store, log] = [aStore(t), aLog()];
    const { bytes } = await store.read(log, { offset: 0, follow: true, signal: never });
    const reader = bytes[Symbol.asyncIterator]();
    for (const line of ["one\n", "two\n"]) {
      const next = reader.next();
      await say(store, log, line);
      assert.equal(Buffer.from((await next).value).toString(), line);
    }
    const last = reader.next();
    await store.end(log);
    assert.equal((await last).done, true);
  });

  it("keeps its first and its last part, however long it is", async (t) => {
    const [store, log] = [aStore(t), aLog()];
    for (let at = 0; at < 1_000; at += 7) await say(store, log, digits(at, 7));
    assert.deepEqual(await readFrom(store, log, 5), [5, digits(5, 30)], "it ends at the gap");
    assert.deepEqual(await readFrom(store, log, 35), [966, digits(966, 35)], "the next one begins after it");
    assert.deepEqual(await readFrom(store, log, 995), [995, digits(995, 6)]);
    const notice = "\n[931 bytes of the log are left out here]\n";
    assert.equal(await wholeOf(store, log), `${digits(0, 35)}${notice}${digits(966, 35)}`);
  });

  it("takes bytes again that it has, and notes those that were lost", async (t) => {
    const [store, log] = [aStore(t), aLog()];
    await say(store, log, "0123456", 0);
    await say(store, log, "456789", 4);
    await say(store, log, "234", 2);
    assert.equal(await wholeOf(store, log), "0123456789");
    await say(store, log, "end", 15);
    assert.deepEqual(await readFrom(store, log, 10), [15, "end"]);
    assert.equal(await wholeOf(store, log), "0123456789\n[5 bytes of the log are left out here]\nend");
  });

  it("cannot be read on disk, nor with another node's secret", async (t) => {
    const log = aLog();
    await say(aStore(t), log, "a secret");
    for (const file of await readdir(root))
      assert.ok(!(await readFile(join(root, file))).includes("secret"), file);
    const stranger = closeAfter(t, createLogStore({ dir: root, secret: Buffer.alloc(32, 8), bounds }));
    await assert.rejects(buffer(stranger.whole(log)));
  });
});

it("a log goes 60 days after its last line", async (t) => {
  const [store, log] = [aStore(t, scratchFolder()), aLog()];
  await say(store, log, "line");
  const now = Math.floor(Date.now() / 1000);
  store.setSource({ ...log, rank: 9 }, { pod: "silent so far", base: 0 });
  assert.equal(await store.sweep(now + 59 * DAY), 0);
  assert.equal((await store.size(log))?.bytes, 4);
  assert.equal(await store.sweep(now + 61 * DAY), 1);
  assert.equal(await store.size(log), undefined);
  assert.equal(await wholeOf(store, log), "");
});

describe("a log of many short lines", () => {
  it("is stored in few records, keeps its gaps, and is read without stalling the daemon", async (t) => {
    const [store, log] = [closeAfter(t, createLogStore({ dir: root, secret })), aLog()];
    const lines = Array.from({ length: 2_000 }, (_, at) => `${at}\n`.padStart(100));
    for (const [at, line] of lines.entries()) if (at !== 700) await say(store, log, line, 100 * at);
    let hasYielded = false;
    setImmediate(() => {
      hasYielded = true;
    });
    const pieces = await Readable.from(store.whole(log)).toArray();
    assert.ok(hasYielded);
    assert.ok(pieces.length < 200, `${pieces.length} records`);
    const gap = "\n[100 bytes of the log are left out here]\n";
    assert.equal(Buffer.concat(pieces).toString(), lines.with(700, gap).join(""));
    assert.deepEqual(await readFrom(store, log, 12_345), [12_345, lines.join("").slice(12_345, 70_000)]);
  });
});
