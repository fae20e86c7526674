import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { Lifetime } from "../../src/base/lifetime.ts";
import { deleteExpiredData, runCleanupLoop } from "../../src/leases/upkeep.ts";
import { resultPinPrefix, savedPinPrefixOfKind, uploadPinOf } from "../../src/storage/chunks/pins.ts";
import { LeaseJournal } from "../../src/storage/journal/leases.ts";
import { aPart } from "../peers/network.ts";
import { aLease, aResult, bytes32 } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aStore } from "../stores.ts";

describe("a daemon that stops", () => {
  it("ends its parts, the newest first, whatever one of them says", async () => {
    const done: string[] = [];
    const life = new Lifetime();
    life.onStop(() => done.push("lock"));
    life.onStop(() => {
      throw new Error("the API server is away");
    });
    life.run(new Promise((resolve) => life.signal.addEventListener("abort", resolve)));
    life.onStop(async () => done.push("peer"));
    await assert.rejects(life.stop(), /the API server is away/);
    assert.deepEqual(done, ["peer", "lock"]);
  });
});

const [HOUR, DAY] = [3_600_000, 86_400_000];

/** A prepared lease with an input, a spec, two checkpoints and a log. Each part's text names it. */
async function aNode(t: TestContext) {
  const clock = { at: Date.now(), now: () => clock.at, sleep: async () => undefined };
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), clock.now);
  const [lease, blobs] = [journal.prepare(aLease()), await aStore(t)];
  const pins = {
    input: uploadPinOf(lease),
    spec: savedPinPrefixOfKind(lease, "spec") + bytes32(1),
    previous: savedPinPrefixOfKind(lease, "checkpoint") + bytes32(2),
    checkpoint: savedPinPrefixOfKind(lease, "checkpoint") + bytes32(3),
    arriving: savedPinPrefixOfKind(lease, "checkpoint") + bytes32(4),
    log: `${resultPinPrefix(lease)}logs`,
  };
  for (const [text, pin] of Object.entries(pins)) await blobs.put(pin, aPart(text).name, Buffer.from(text));
  for (const digest of [bytes32(2), bytes32(3)])
    journal.recordSnapshot(lease, {
      kind: "preferred",
      takenAt: 1,
      checkpoint: { digest, size: 1, takenAt: 1, trees: [] },
    });
  const deps = {
    blobs,
    journal,
    clock,
    holders: [],
    logs: { sweep: async () => 0 },
    log: { warn: () => undefined },
  };
  const keptAfter = async (ms: number) => {
    clock.at += ms;
    await deleteExpiredData(deps);
    const lacking = await blobs.lacks(Object.keys(pins).map((text) => aPart(text).name));
    return Object.keys(pins)
      .filter((text) => !lacking.includes(aPart(text).name))
      .join(" ");
  };
  return { journal, lease, deps, keptAfter };
}

describe("upkeep", () => {
  const RESULT = "spec previous checkpoint log";

  it("keeps all of a live lease, and of a closed one its result for 30 days", async (t) => {
    const { journal, lease, keptAfter } = await aNode(t);
    assert.equal(await keptAfter(30 * DAY), "input spec previous checkpoint arriving log");
    journal.recordResult(lease, aResult());
    journal.close(lease);
    assert.deepEqual(
      [await keptAfter(0), await keptAfter(30 * DAY - 1), await keptAfter(2)],
      [RESULT, RESULT, ""],
    );
  });

  it("keeps a result for one day after the consumer first confirmed its download", async (t) => {
    const { journal, lease, keptAfter } = await aNode(t);
    journal.close(lease);
    journal.recordResultSaved(lease);
    assert.equal(await keptAfter(DAY / 2), RESULT);
    journal.recordResultSaved(lease);
    assert.equal(await keptAfter(DAY / 2 + 2_000), "");
  });

  it("keeps the uploads of an abandoned order for three hours, so that the next one need not send them", async (t) => {
    const { journal, lease, keptAfter } = await aNode(t);
    journal.forget(lease);
    assert.match(await keptAfter(2 * HOUR), /^input/);
    assert.equal(await keptAfter(2 * HOUR), "");
  });

  it("goes on after a failure", async (t) => {
    const { deps } = await aNode(t);
    const [stop, warned] = [new AbortController(), [] as string[]];
    const failing = {
      tidy: async () => {
        if (warned.length === 0) throw new Error("the disk is full");
        stop.abort();
      },
    };
    await runCleanupLoop(
      { ...deps, holders: [failing], log: { warn: (_, event) => warned.push(event) } },
      stop.signal,
    );
    assert.deepEqual(warned, ["upkeep-failed"]);
  });
});
