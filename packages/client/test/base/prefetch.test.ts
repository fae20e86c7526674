import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { ReadAhead, workAhead } from "../../src/base/prefetch.ts";

const MIB = 2 ** 20;
const threeAtOnce = { window: { aheadBytes: 6 * MIB }, sizeOf: () => 2 * MIB };

function aReader(order: string) {
  const [loaded, held] = [[] as string[], new Set<string>()];
  const load = async (name: string) => {
    loaded.push(name);
    held.add(name);
    return name;
  };
  return { loaded, held, reader: new ReadAhead([...order], threeAtOnce, load, (name) => held.delete(name)) };
}

test("a reader holds only what fits, and loads a repeated file again in its order", async () => {
  const order = "aabcdefabcdefg";
  const { reader, loaded, held } = aReader(order);
  for (const name of order) {
    assert.equal(await reader.get(name), name);
    await settle();
    assert.ok(held.size <= 3);
  }
  assert.equal(loaded.join(""), "abcdefabcdefg");
  reader.close();
  await settle();
  assert.equal(held.size, 0);
});

test("the chunk of a sparse file's holes is loaded once, though its reader skips it", async () => {
  const { reader, loaded } = aReader("0a0b0c0d0e0");
  for (const name of "0abcde") assert.equal(await reader.get(name), name);
  assert.equal(loaded.join(""), "0abcde");
});

test("after a failure no more work begins, and the error waits for the work in progress", async () => {
  const events: string[] = [];
  const work = async (item: string, failed: AbortSignal) => {
    events.push(item);
    if (item === "b") throw new Error("broken");
    await once(failed, "abort");
    events.push(`${item} ended`);
  };
  await assert.rejects(workAhead("abcdef", threeAtOnce, work), /broken/);
  assert.deepEqual(events, ["a", "b", "c", "a ended", "c ended"]);
});
