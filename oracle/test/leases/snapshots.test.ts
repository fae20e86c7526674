import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it, type TestContext } from "node:test";
import { DekuperError, type Digest, openBundle, sealBundle, TaskKey } from "@dekuper/protocol";
import { hexToBytes } from "viem";
import type { ClusterDriver, WorkerFileState } from "../../src/cluster/driver.ts";
import { StallTimeout } from "../../src/leases/progress/silence.ts";
import { SNAPSHOT_OVERDUE_MS, SnapshotScheduler } from "../../src/leases/snapshots.ts";
import { readablePinPrefix, savedPinPrefixOfKind, uploadPinOf } from "../../src/storage/chunks/pins.ts";
import { LeaseJournal, type LeaseSecrets } from "../../src/storage/journal/leases.ts";
import { aPart } from "../peers/network.ts";
import { aLease, bytes32 } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aStore } from "../stores.ts";
import { aMoment, inPhase } from "./plan/builders.ts";

const signal = new AbortController().signal;
const secrets = { seed: bytes32(0x5e), salt: bytes32(0x5a), spec: bytes32(0x5c) };
const key = new TaskKey(hexToBytes(secrets.seed), secrets.salt);
/** A folder is a text here, and its tree is one part of that text. */
const rootOf = (text: string) => aPart(text).name;

/** A running lease of two workers, and what their folders hold, by rank. */
async function running(t: TestContext, given: Partial<LeaseSecrets> = {}) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const { envelope, ...lease } = aLease();
  journal.prepare({ ...lease, envelope: { ...envelope, workers: 2 } });
  journal.recordKey(lease, { ...secrets, ...given });
  journal.recordStart(lease, 1);
  const clock = { now: Date.now(), takesMs: 1_000 };
  const folders: Record<"output" | "checkpoint", (string | undefined)[]> = { output: [], checkpoint: [] };
  const state = {
    takes: 0,
    step: undefined as number | undefined,
    moments: [] as Partial<WorkerFileState>[],
    isTorn: false,
    skipsFinal: false,
    /** If set, the next copy of a checkpoint calls this, and waits for its answer or its own abort. */
    onCopy: undefined as (() => Promise<void>) | undefined,
  };
  const known: (readonly Digest[] | undefined)[] = [];
  const faults: Error[] = [];
  const driver: Pick<ClusterDriver, "snapshot" | "freeze" | "thaw"> = {
    freeze: async (_, rank) => {
      const held = (text: string | undefined) => ({
        state: `${text} ${clock.now}`,
        isEmpty: text === undefined,
      });
      const files = { ...held(folders.checkpoint[rank]), output: held(folders.output[rank]) };
      return aMoment({ hasEnded: true, ...inPhase("calm"), ...files, ...state.moments[rank] });
    },
    thaw: async (_, __, { isTorn }) => {
      state.isTorn ||= isTorn;
    },
    snapshot: async (_, rank, { folder }, parts, aborted) => {
      state.takes++;
      known.push(await parts.plane?.known());
      const text = folders[folder as keyof typeof folders][rank];
      if (text !== undefined) await parts.put(rootOf(text), Buffer.from(text));
      const { onCopy } = state;
      if (onCopy && folder === "checkpoint") {
        state.onCopy = undefined;
        await Promise.race([onCopy(), once(aborted, "abort")]);
        aborted.throwIfAborted();
      }
      if (faults.length > 0) throw faults.shift();
      clock.now += clock.takesMs;
      return text === undefined || text === "spoiled"
        ? undefined
        : { root: rootOf(text), parts: [rootOf(text)], size: 100 };
    },
  };
  const blobs = await aStore(t);
  const snapshots = new SnapshotScheduler({
    ...{ driver, blobs, journal, intervalMs: 3_000 },
    skipsFinalCheckpoint: async () => state.skipsFinal,
    stepsOf: () =>
      state.step === undefined
        ? undefined
        : { first: 0, firstAt: 0, last: state.step, lastAt: 1, stalled: 0 },
    ...{ progress: { note: () => undefined }, health: { note: () => undefined } },
    clock: { now: () => clock.now },
    log: { info: () => undefined, warn: () => undefined },
  });
  const record = () => journal.find(lease) ?? assert.fail();
  const consider = async () => {
    snapshots.consider(record(), [0, 1], signal);
    await snapshots.settled();
  };
  const save = (checkpoint: (string | undefined)[], places: (number | undefined)[] = [0, 1]) => {
    folders.checkpoint = checkpoint;
    return snapshots.save(record(), places, signal);
  };
  const textsIn = async (folder: "output" | "checkpoint") => {
    const { workers } = await openBundle(key, await blobs.read(record()[folder]?.digest ?? "0x"));
    return Promise.all(workers.map(async ({ tree }) => tree && `${Buffer.from(await blobs.read(tree))}`));
  };
  /** Returns those of the texts that are on the node's disk. */
  const onDisk = async (...texts: string[]) => {
    const lacking = await blobs.lacks(texts.map(rootOf));
    return texts.filter((text) => !lacking.includes(rootOf(text)));
  };
  return {
    journal,
    blobs,
    clock,
    folders,
    snapshots,
    record,
    consider,
    save,
    textsIn,
    onDisk,
    state,
    known,
    faults,
  };
}

describe("snapshots of running workers", () => {
  it("name the folders of all workers in one bundle, and leave out those without files", async (t) => {
    const { clock, folders, record, consider, textsIn } = await running(t);
    folders.output = [undefined, "b"];
    await consider();
    clock.now += 3_000;
    await consider();
    assert.deepEqual(await textsIn("output"), [undefined, "b"]);
    assert.ok((record().output?.size ?? 0) > 100);
    assert.equal(record().checkpoint, undefined);
  });

  it("need not bring the consumer's checkpoint again, and later not the last one", async (t) => {
    const { blobs, record, save, known } = await running(t, { checkpoint: bytes32(8) });
    await blobs.put(uploadPinOf(record(), 0), rootOf("given"), Buffer.from("given"));
    for (const text of ["a", "b"]) await save([text], [0]);
    assert.deepEqual(known, [[rootOf("given")], [rootOf("a")]]);
  });

  it("go on where the last one broke off", async (t) => {
    const { folders, snapshots, record, known, faults } = await running(t);
    folders.output = ["a"];
    faults.push(new Error("the connection broke"));
    const take = async () => {
      const limit = new StallTimeout(signal, 60_000);
      await snapshots.takeAll(record(), [0], limit).finally(() => limit.end());
    };
    await assert.rejects(take(), /the connection broke/);
    await take();
    assert.deepEqual(known.at(-1), [rootOf("a")]);
  });

  it("fill at most a fifth of the time", async (t) => {
    const { clock, consider, state, folders } = await running(t);
    folders.output = ["a", "b"];
    await consider();
    clock.now += 3_000;
    const began = clock.now;
    for (; clock.now < began + 200_000; clock.now += 500) await consider();
    assert.ok(state.takes >= 36 && state.takes <= 42, `${state.takes} s of 200 s`);
  });

  it("pause for half a minute at most, however long they take", async (t) => {
    const { clock, consider, state, folders } = await running(t);
    folders.output = ["a", "b"];
    clock.takesMs = 60_000;
    for (let round = 0; round < 3; round++, clock.now += 30_000) await consider();
    assert.equal(state.takes, 4);
  });

  it("are in the order of the commands' ranks, if some workers are missing", async (t) => {
    const { folders, save, textsIn } = await running(t);
    folders.output = ["a", "b"];
    await save(["a", "b"]);
    folders.output = [undefined, "c"];
    await save(["a", "b"], [1]);
    assert.deepEqual(await textsIn("checkpoint"), ["b", undefined]);
    assert.deepEqual(await textsIn("output"), ["c", "b"], "the missing rank's output stays");
  });

  it("keep the previous save if the next one follows within the same second, but not for another pass", async (t) => {
    const { clock, folders, record, save, state } = await running(t);
    clock.takesMs = 0;
    const previousAfter = async (text: string, hold: string) => {
      folders.output = [text];
      state.moments = [{ hold }];
      await save([], [0]);
      return record().previous?.output?.trees[0]?.root;
    };
    await previousAfter("a", "first");
    assert.equal(await previousAfter("b", "second"), rootOf("a"));
    assert.equal(await previousAfter("b, with scratch data", "second"), rootOf("a"));
  });

  it("are the same bundle as long as nothing changes", async (t) => {
    const { save, record } = await running(t);
    await save(["a"]);
    const { checkpoint } = record();
    await save(["a"]);
    assert.deepEqual(record().checkpoint, checkpoint);
  });
});

describe("a checkpoint stays as it is", () => {
  it("if a worker's files change under the copy, or are of another save", async (t) => {
    const { save, textsIn, state, onDisk, record } = await running(t);
    await save(["a1", "b1"]);
    await save(["a2", "spoiled"]);
    assert.deepEqual(
      [await textsIn("checkpoint"), await onDisk("a2"), state.isTorn],
      [["a1", "b1"], [], false],
    );
    state.moments = [{ saves: { "shard-N": 2 } }];
    await save(["a2", "b1"]);
    assert.deepEqual([await textsIn("checkpoint"), state.isTorn], [["a1", "b1"], true]);
    assert.equal(record().tornAttempt, 1);
  });

  it("if a lost worker had a part in it, and only then", async (t) => {
    const { save, textsIn } = await running(t);
    await save(["a1", "b1"]);
    await save(["a2"], [0, undefined]);
    assert.deepEqual(await textsIn("checkpoint"), ["a1", "b1"]);
    await save(["a3"]);
    await save(["a4"], [0, undefined]);
    assert.deepEqual(await textsIn("checkpoint"), ["a4", undefined]);
  });

  it("and no restart may follow, if the node's disk is full", async (t) => {
    const { save, faults } = await running(t);
    faults.push(new DekuperError("DISK_FULL", "The node's disk is full."));
    await assert.rejects(save(["a"], [0]), { code: "DISK_FULL" });
  });
});

describe("a snapshot", () => {
  it("keeps its output too if a later save is cut short, and the result gets the newer one", async (t) => {
    const { save, folders, state, textsIn, snapshots, record, onDisk } = await running(t);
    folders.output = ["rows 1"];
    await save(["whole"]);
    [folders.output, folders.checkpoint, state.moments] = [["rows 2"], ["half"], [inPhase("saving")]];
    const limit = new StallTimeout(signal, 60_000);
    const result = await snapshots.last(record(), [0, 1], limit).finally(() => limit.end());
    await snapshots.stop(record());
    assert.deepEqual([(await textsIn("output"))[0], (await textsIn("checkpoint"))[0]], ["rows 1", "whole"]);
    assert.deepEqual([result?.trees[0]?.root, record().newer?.kind], [rootOf("rows 2"), "cut"]);
    assert.deepEqual(await onDisk("half", "rows 2"), ["half", "rows 2"]);
  });

  it("that is forced retains the last good one, until a restart has made steps with it", async (t) => {
    const { save, state, journal, record, onDisk } = await running(t);
    await save(["good"]);
    state.moments = [inPhase("unsure")];
    for (const text of ["1", "2", "3"]) await save([text]);
    assert.deepEqual(await onDisk("good", "1", "2", "3"), ["good", "3"]);
    journal.recordRestart(record(), 9, "worker-lost");
    journal.recordStart(record(), 10);
    state.moments = [];
    await save(["3"]);
    assert.equal(record().fallback?.checkpoint?.trees[0]?.root, rootOf("good"));
    state.step = 5;
    await save(["3"]);
    assert.equal(record().fallback, undefined);
  });

  it("is overdue if files wait for a commit that does not come", async (t) => {
    const { save, state, snapshots, record, clock } = await running(t);
    state.moments = [{ hasEnded: false, isCommitting: true }];
    await save(["committed"]);
    state.moments = [{ hasEnded: false }];
    for (const news of [undefined, "save"] as const) {
      clock.now += 60_000;
      snapshots.consider(record(), [0, 1], signal, news);
      await snapshots.settled();
      clock.now += SNAPSHOT_OVERDUE_MS;
      assert.equal(snapshots.overdueSince(record()) !== undefined, news === "save");
    }
  });
});

describe("the copy that is in progress when the commands end", () => {
  const rows: [string, Partial<WorkerFileState>, Partial<WorkerFileState>, boolean][] = [
    ["is interrupted after a success", {}, inPhase("finished"), false],
    ["is interrupted after a failure between two saves", {}, inPhase("calm"), false],
    ["is completed if it is a commit", { isCommitting: true }, inPhase("finished"), true],
    ["is completed if they ended in the middle of a save", {}, inPhase("saving"), true],
    ["is completed if they may have", {}, inPhase("unsure"), true],
    ["is completed if a worker is still running", {}, { hasEnded: false }, true],
  ];
  for (const [title, during, atEnd, isCompleted] of rows)
    it(title, async (t) => {
      const { snapshots, record, state, folders } = await running(t);
      const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      [folders.checkpoint, state.moments] = [["earlier"], [{ hasEnded: false, ...during }]];
      state.onCopy = () => {
        begun.resolve();
        return done.promise;
      };
      snapshots.consider(record(), [0], signal, "save");
      await begun.promise;
      state.moments = [atEnd];
      await snapshots.interruptSuperseded(record(), [0], signal);
      done.resolve();
      await snapshots.settled();
      assert.equal(record().checkpoint?.trees[0]?.root, isCompleted ? rootOf("earlier") : undefined);
    });
});

describe("a result that skips its checkpoint", () => {
  const skip = ({ snapshots, record }: Awaited<ReturnType<typeof running>>) => {
    const limit = new StallTimeout(signal, 60_000);
    return snapshots.last(record(), [0], limit, { skipsCheckpoint: true }).finally(() => limit.end());
  };

  it("leaves both folders of the snapshot before as they are", async (t) => {
    const lease = await running(t);
    const { save, folders, textsIn, record, onDisk } = lease;
    folders.output = ["rows 1"];
    await save(["step 1"], [0]);
    [folders.output, folders.checkpoint] = [["rows 2"], ["step 2"]];
    assert.equal((await skip(lease))?.trees[0]?.root, rootOf("rows 2"));
    assert.deepEqual([(await textsIn("output"))[0], (await textsIn("checkpoint"))[0]], ["rows 1", "step 1"]);
    assert.deepEqual([record().newer?.kind, await onDisk("step 2")], ["skipped", []]);
  });

  it("is not preceded by a background snapshot that finds the commands finished", async (t) => {
    const { state, clock, folders, consider, onDisk } = await running(t);
    state.moments = [inPhase("finished"), inPhase("finished")];
    folders.checkpoint = ["final"];
    await consider();
    for (const skipsFinal of [true, false]) {
      state.skipsFinal = skipsFinal;
      clock.now += 60_000;
      await consider();
      assert.deepEqual(await onDisk("final"), skipsFinal ? [] : ["final"]);
    }
  });

  it("is an ordinary snapshot if there is no checkpoint to skip", async (t) => {
    const lease = await running(t);
    lease.folders.output = ["rows"];
    await skip(lease);
    assert.deepEqual([lease.record().newer, (await lease.textsIn("output"))[0]], [undefined, "rows"]);
  });
});

describe("a superseded checkpoint", () => {
  it("leaves the disk at once, except for the one before the last", async (t) => {
    const { save, onDisk, blobs, record } = await running(t);
    for (const text of ["1", "2", "3", "4"]) await save([text]);
    assert.deepEqual(await onDisk("1", "2", "3", "4"), ["3", "4"]);
    assert.equal((await blobs.pins(savedPinPrefixOfKind(record(), "checkpoint"))).length, 4);
  });

  it("stays while a slow client reads it", async (t) => {
    const { save, onDisk, blobs, record, clock } = await running(t);
    await save(["1"]);
    await blobs.read(rootOf("1"), { prefix: readablePinPrefix(record().consumer) });
    for (const text of ["2", "3", "4", "5"]) await save([text]);
    assert.deepEqual(await onDisk("1", "2", "3", "4", "5"), ["1", "4", "5"]);
    clock.now += 600_000;
    await save(["5"]);
    assert.deepEqual(await onDisk("1"), []);
  });

  it("stays after a restart, until the steps have come further", async (t) => {
    const { save, onDisk, journal, record, state } = await running(t);
    const restart = (last: number) => {
      const steps = { first: 1, firstAt: 1, last, lastAt: 2, stalled: 0 };
      journal.recordAttempts(record(), [{ attempt: record().attempt, from: 1, steps }]);
      journal.recordRestart(record(), 9, "worker-lost");
      journal.recordStart(record(), 10);
    };
    await save(["epoch 52"]);
    for (const last of [52, 3]) {
      restart(last);
      state.step = 3;
      for (const text of ["epoch 1", "epoch 2", "epoch 3"]) await save([text]);
      assert.deepEqual([await onDisk("epoch 52"), record().earlier?.step], [["epoch 52"], 52]);
    }
    state.step = 53;
    await save(["epoch 3"]);
    assert.equal(record().earlier?.step, 52, "a later step supersedes nothing before it is saved");
    await save(["epoch 53"]);
    assert.deepEqual([await onDisk("epoch 52"), record().earlier], [[], undefined]);
  });

  it("that a lease was started from is handed on if the pods go before their first snapshot", async (t) => {
    const saved = await key.seal(Buffer.from("epoch 52"));
    const bundle = await sealBundle(key, [{ tree: saved.name }]);
    const { blobs, record, snapshots } = await running(t, { checkpoint: bundle.name });
    for (const { name, bytes } of [saved, bundle]) await blobs.put(uploadPinOf(record()), name, bytes);
    const limit = new StallTimeout(signal, 60_000);
    await snapshots.last(record(), [undefined, undefined], limit).finally(() => limit.end());
    assert.deepEqual([record().snapshot?.kind, record().checkpoint?.digest], ["start", bundle.name]);
  });

  it("that a lease was started from stays readable without its uploads, but no input and no stranger's part", async (t) => {
    const stranger = new TaskKey(hexToBytes(bytes32(1)), bytes32(2));
    const [saved, input] = [await key.seal(Buffer.from("epoch 52")), await key.seal(Buffer.from("data"))];
    const [named, bundle] = [
      await stranger.seal(Buffer.from("theirs")),
      await sealBundle(key, [{ tree: saved.name }]),
    ];
    const given = { checkpoint: bundle.name, reached: { step: 52, seconds: 600 } };
    const { blobs, record, save, state } = await running(t, given);
    for (const { name, bytes } of [saved, named]) await blobs.put(uploadPinOf(record(), 0), name, bytes);
    for (const { name, bytes } of [bundle, input]) await blobs.put(uploadPinOf(record()), name, bytes);
    const scope = { prefix: readablePinPrefix(record().consumer) };
    const readable = () =>
      Promise.all(
        [bundle, saved, input, named].map(({ name }) => blobs.read(name, scope).then(Boolean, () => false)),
      );
    state.step = 3;
    for (const text of ["epoch 1", "epoch 2", "epoch 3"]) await save([text]);
    assert.deepEqual([record().earlier?.attempt, record().earlier?.step], [0, 52]);
    assert.deepEqual(await readable(), [true, true, false, false]);
    await blobs.drop([uploadPinOf(record(), 0), uploadPinOf(record())]);
    assert.deepEqual(await readable(), [true, true, false, false]);
    state.step = 53;
    await save(["epoch 53"]);
    assert.deepEqual(await blobs.lacks([saved.name]), [saved.name]);
  });
});
