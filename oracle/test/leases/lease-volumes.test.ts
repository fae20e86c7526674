import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { type Digest, joinLineages, lineageOf, type VolumeKey } from "@dekuper/protocol";
import { pad, sha256, toBytes } from "viem";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { ChunkStorage } from "../../src/cluster/driver.ts";
import { LeaseVolumes } from "../../src/leases/lease-volumes.ts";
import { StallTimeout } from "../../src/leases/progress/silence.ts";
import { VolumeService } from "../../src/peers/volume-service.ts";
import {
  cachedInputsPinOf,
  retainedInputsPinOf,
  uploadPinOf,
  volumePinPrefix,
} from "../../src/storage/chunks/pins.ts";
import { Database } from "../../src/storage/journal/database.ts";
import type { LeaseRecord } from "../../src/storage/journal/leases.ts";
import { VolumeStore, volumeTables } from "../../src/storage/volumes/volume-store.ts";
import { closeAfter, type Ends } from "../close-after.ts";
import { aStore } from "../stores.ts";

const consumer = pad("0xa", { size: 20 });
const [id, seed] = [pad("0x12345678", { dir: "right" }), pad("0x5")];
const rootOf = (text: string): Digest => sha256(toBytes(text));
const trees = volumePinPrefix({ consumer, id, isNamed: true });

/** A node with a real store. A pod's volume is one part, which is its root too. */
async function aNode(t: Ends, folder = scratchFolder()) {
  const blobs = await aStore(t);
  const volumes = new VolumeStore(closeAfter(t, new Database(folder, volumeTables)));
  const records = new Map<string, LeaseRecord>();
  const change = (taskId: string, more: object) =>
    records.set(taskId, { ...records.get(taskId), ...more } as LeaseRecord);
  const journal = {
    find: ({ taskId }: { taskId: string }) => records.get(taskId),
    live: () => [...records.values()].filter(({ isClosed }) => !isClosed),
    recordInputsPin: () => undefined,
    recordVolume: ({ taskId }: { taskId: string }, _: Digest, root: Digest | null) =>
      void change(taskId, { volumes: { [id]: root } }),
  };
  const pod = { text: "", known: [] as readonly Digest[], ahead: 0 };
  const snapshot = async (_: unknown, __: number, ___: unknown, parts: ChunkStorage) => {
    pod.known = (await parts.plane?.known()) ?? [];
    await parts.put(rootOf(pod.text), toBytes(pod.text));
    return { root: rootOf(pod.text), parts: [rootOf(pod.text)], size: pod.text.length };
  };
  const shared = { volumes, blobs, journal, settings: { keep: 1_000, maxBytes: 2 ** 40 } };
  const now = () => Date.now() + pod.ahead;
  const service = new VolumeService({ ...shared, now });
  const rest = { driver: { snapshot }, progress: { note: () => undefined }, clock: { now }, intervalMs: 1 };
  const warnings: string[] = [];
  const leases = new LeaseVolumes({
    ...shared,
    ...rest,
    trees: service.trees,
    log: { warn: (_: object, event: string) => warnings.push(event) } as never,
  });
  const saves = async () => (await service.saves({ id }, { consumer } as never)).saves;
  /** Starts a run. `from`: the text of the save that its client gives it. */
  const start = async (more: Partial<VolumeKey> = {}, from?: string) => {
    const taskId = pad(`0x${records.size + 1}`);
    const replica = volumes.find(consumer, id)?.replica ?? "";
    const parents = joinLineages((await saves()).map((save) => lineageOf({ ...save, replica })));
    const begun = from === undefined ? {} : { parents, from: { root: rootOf(from), seed, salt: id } };
    const key = { volumes: [{ id, seed, label: "0x01", folder: "volume/0", ...begun, ...more }] };
    const envelope = { mounts: ["/data"], duration: 60, resources: { storageMiB: 1 } };
    change(taskId, { taskId, index: 0, consumer, isClosed: false, envelope, key });
    const record = () => records.get(taskId) as LeaseRecord;
    if (from !== undefined)
      await service.reuse({ ...record(), id, root: rootOf(from), isStart: true }, { consumer } as never);
    const open = async () => (await leases.open(record()))[0]?.from;
    const save = async (text: string) => {
      pod.text = text;
      const limit = new StallTimeout(new AbortController().signal, 60_000);
      await leases.save(record(), 0, limit).finally(() => limit.end());
    };
    const end = async () => {
      change(taskId, { isClosed: true });
      await blobs.drop(await blobs.pins(`given/${consumer}/${taskId}`));
      await service.free(0, 0);
    };
    return { began: await open(), record, open, save, end };
  };
  const onDisk = async (...texts: string[]) => {
    const lacking = await blobs.lacks(texts.map(rootOf));
    return texts.filter((text) => !lacking.includes(rootOf(text)));
  };
  return { blobs, volumes, service, leases, pod, start, change, saves, onDisk, warnings };
}

describe("the saves of a named volume at a node", () => {
  it("go from the disk when the next one is there, also the one that the run began with", async (t) => {
    const { start, onDisk } = await aNode(t);
    const first = await start({ parents: {} });
    for (const text of ["a", "b"]) await first.save(text);
    await first.end();
    const second = await start({}, "b");
    await second.save("c");
    deepEqual(await onDisk("a", "b", "c"), ["c"]);
    equal((await second.open())?.root, rootOf("c"));
  });

  it("stay side by side until a run has saved their merge, and count for the consumer's room", async (t) => {
    const { start, onDisk, volumes } = await aNode(t);
    for (const [run, text] of [
      [await start({ parents: {} }), "one"],
      [await start({ parents: {} }), "two"],
    ] as const) {
      await run.save(text);
      await run.end();
    }
    deepEqual([await onDisk("one", "two"), volumes.namedBytes(consumer)], [["one", "two"], 6]);
    await (await start({}, "one")).save("both");
    deepEqual([await onDisk("one", "two", "both"), volumes.namedBytes(consumer)], [["both"], 4]);
  });

  it("get none from a reader, whose new pod still finds what it began with", async (t) => {
    const { start, onDisk, saves, volumes } = await aNode(t);
    const writer = await start({ parents: {} });
    await writer.save("early");
    const reader = await start({}, "early");
    await writer.save("final");
    await reader.save("early");
    deepEqual([(await reader.open())?.root, await onDisk("early")], [rootOf("early"), ["early"]]);
    await reader.end();
    deepEqual([(await saves()).length, volumes.find(consumer, id)?.root], [1, rootOf("final")]);
    deepEqual(await onDisk("early", "final"), ["final"]);
  });

  it("stay for a running writer, and while another node reads them", async (t) => {
    const { start, onDisk, blobs, pod, service } = await aNode(t);
    const writer = await start({ parents: {} });
    await writer.save("a");
    await (await start({}, "a")).save("b");
    deepEqual(await onDisk("a"), ["a"]);
    await blobs.read(rootOf("a"), { prefix: trees });
    await writer.save("c");
    deepEqual(await onDisk("a"), ["a"]);
    pod.ahead = 61_000;
    await service.free(0, 0);
    deepEqual(await onDisk("a", "b", "c"), ["b", "c"]);
  });

  it("are not superseded by a kept machine that is stopped before its next run has got the newest", async (t) => {
    const { start, change, onDisk } = await aNode(t);
    const kept = await start({ parents: {} });
    await kept.save("old");
    const other = await start({}, "old");
    await other.save("new");
    await other.end();
    const next = await start({}, "new");
    await next.end();
    change(kept.record().taskId, { round: { number: 2 }, key: next.record().key });
    await kept.save("old, edited in a shell");
    await kept.end();
    deepEqual(await onDisk("new", "old, edited in a shell"), ["new", "old, edited in a shell"]);
  });

  it("name no part of another node's key, which goes after the first of them", async (t) => {
    const { start, blobs, pod, service, onDisk } = await aNode(t);
    const run = await start({ parents: {}, from: { root: rootOf("far"), seed, salt: pad("0x9") } });
    await blobs.put(uploadPinOf(run.record()), rootOf("far"), toBytes("far"));
    await service.reuse({ ...run.record(), id, parts: [rootOf("far")], isStart: true }, {
      consumer,
    } as never);
    await run.save("here");
    deepEqual([pod.known, await onDisk("far", "here")], [[], ["here"]]);
  });

  it("begin with the volume that release 0.2.0 has stored", async (t) => {
    const folder = scratchFolder();
    const schema = volumeTables.schema.slice(0, volumeTables.schema.indexOf("ALTER"));
    const released = new Database(folder, { ...volumeTables, schema, version: 1, migrations: {} });
    released.run(
      "INSERT INTO volumes VALUES (1, ?, ?, '0x01', 1, ?, 3, ?, 77, 4e9)",
      consumer,
      id,
      rootOf("old"),
      pad("0xf"),
    );
    released.close();
    const { start, blobs, saves, onDisk } = await aNode(t, folder);
    await blobs.put(trees + rootOf("old"), rootOf("old"), toBytes("old"));
    deepEqual(
      (await saves()).map(({ line, isBlind, parents }) => [line, isBlind, parents]),
      [[77, true, { "1234567800000000": { lines: 76, counts: {} } }]],
    );
    const [one, two] = [await start({}, "old"), await start({}, "old")];
    deepEqual(one.began, { root: rootOf("old"), seed, salt: id });
    await one.save("one");
    await two.save("two");
    await Promise.all([one.end(), two.end()]);
    deepEqual(await onDisk("old", "one", "two"), ["one", "two"]);
  });
});

it("a copy that fails before a restart is logged, and leaves the previous one", async (t) => {
  const { blobs, leases, pod, start, onDisk, warnings } = await aNode(t);
  const run = await start({ parents: {} });
  await run.save("a");
  pod.text = "b";
  t.mock.method(blobs, "add", () => Promise.reject(new Error("The disk is full.")));
  const limit = new StallTimeout(new AbortController().signal, 60_000);
  await leases.trySave(run.record(), 0, limit).finally(() => limit.end());
  deepEqual([warnings, await onDisk("a")], [["volume-not-copied"], ["a"]]);
  equal((await run.open())?.root, rootOf("a"));
});

it("a lease's later run caches only its own inputs, so that the earlier run's can be deleted", async (t) => {
  const { blobs, leases } = await aNode(t);
  const lease = { taskId: pad("0x1"), index: 0, consumer };
  for (const text of ["patients", "code"]) {
    await blobs.put(retainedInputsPinOf(lease), rootOf(text), toBytes(text));
    const key = { inputs: rootOf(text), volumes: [{ id, seed, label: "0x01", folder: "inputs" }] };
    await leases.keepInputs({ ...lease, key } as never);
    const cached = await blobs.partsOf([cachedInputsPinOf(consumer, id, rootOf(text))]);
    deepEqual([...cached.keys()], [rootOf(text)]);
  }
});
