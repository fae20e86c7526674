import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { pad } from "viem";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { Database } from "../../../src/storage/journal/database.ts";
import { type CacheUpdate, VolumeStore, volumeTables } from "../../../src/storage/volumes/volume-store.ts";
import { closeAfter, type Ends } from "../../close-after.ts";

const hex = (number: number) => pad(`0x${number.toString(16)}`);
const [ann, bob] = [pad("0xa", { size: 20 }), pad("0xb", { size: 20 })];

function aStore(t: Ends) {
  const store = new VolumeStore(closeAfter(t, new Database(scratchFolder(), volumeTables)));
  const save = (id: number, parts: readonly number[], more: Partial<CacheUpdate> = {}) =>
    store.save({
      ...{
        consumer: ann,
        id: hex(id),
        label: "0x01",
        taskId: hex(0),
        savedAt: 1,
        keptUntil: 100,
      },
      bytes: 10 * parts.length,
      ...more,
    });
  const ids = (consumer = ann) => store.list(consumer, {}, 9).map(({ id }) => Number(id));
  return { store, save, ids };
}

describe("the volumes of a node", () => {
  it("drop the oldest caches of the greediest consumer for room, and never a named one before its time", (t) => {
    const { store, save, ids } = aStore(t);
    const named = { consumer: ann, id: hex(1), label: "0x01", keptUntil: 50 } as const;
    store.saves.begin(named, { taskId: hex(0), index: 0, round: 1, parents: {} });
    for (const line of store.saves.linesOf(named))
      store.saves.save(named, { ...line, number: 1, bytes: 20, savedAt: 1 });
    save(2, [3, 4], { keptUntil: 90 });
    save(3, [5]);
    save(4, [6, 7], { consumer: bob, keptUntil: 60 });
    store.sweep(0, 50);
    assert.deepEqual([ids(), ids(bob)], [[1, 3], [4]]);
    store.sweep(0, 0);
    assert.deepEqual([ids(), ids(bob)], [[1], []]);
  });
});
