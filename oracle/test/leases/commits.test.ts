import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { describe, it, type TestContext } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import type { ClusterDriver, WorkerFileState } from "../../src/cluster/driver.ts";
import { commitProblemOf, heldCommitOf } from "../../src/leases/plan/commits.ts";
import { SnapshotScheduler } from "../../src/leases/snapshots.ts";
import { LeaseJournal } from "../../src/storage/journal/leases.ts";
import { aPart } from "../peers/network.ts";
import { aLease, bytes32 } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aStore } from "../stores.ts";
import { aMoment, inPhase } from "./plan/builders.ts";

const signal = new AbortController().signal;
const MUCH_SCRATCH = 20 * 2 ** 20;

/** A lease of one worker, whose agent keeps holds as the real one does. Its files are one text. */
async function running(t: TestContext) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const { envelope, ...lease } = aLease();
  journal.prepare({ ...lease, envelope: { ...envelope, workers: 1 } });
  journal.recordKey(lease, { seed: bytes32(1), salt: bytes32(2), spec: bytes32(3) });
  journal.recordStart(lease, 1);
  const events = new EventEmitter();
  const pod = {
    text: "",
    state: { hasEnded: false, ...inPhase("calm") } as Partial<WorkerFileState>,
    holds: new Map<string | undefined, WorkerFileState>(),
    copied: [] as string[],
    /** Runs during each complete copy of the output. */
    duringCopy: async (_: AbortSignal): Promise<unknown> => undefined,
  };
  const driver: Pick<ClusterDriver, "snapshot" | "freeze" | "thaw"> = {
    freeze: async (_, __, ___, { action, hold, keep, problem }) => {
      const files = { state: pod.text, isEmpty: false };
      const moment = aMoment({ ...files, output: files, ...pod.state, hold });
      if (action === "confirm") {
        pod.state = { ...pod.state, isCommitting: false, ...(!problem && { commit: pod.holds.get(hold) }) };
        events.emit("answered", problem);
      }
      if (action === "look") return moment;
      for (const name of pod.holds.keys())
        if (name !== keep && name !== pod.state.commit?.hold) pod.holds.delete(name);
      if (action === "hold") pod.holds.set(hold, moment);
      return moment;
    },
    thaw: async (_, __, { hold }) => {
      pod.holds.delete(hold);
      if (pod.state.commit?.hold === hold) pod.state.commit = undefined;
    },
    snapshot: async (_, __, { folder, hold, scratchBytes }, parts, until) => {
      if (folder === "output" && scratchBytes === undefined) await pod.duringCopy(until);
      const { state } = pod.holds.get(hold) ?? assert.fail("the hold was released");
      const text = folder === "output" && scratchBytes ? `${state} without scratch` : state;
      if (folder === "output") pod.copied.push(text);
      await parts.put(aPart(text).name, Buffer.from(text));
      return { root: aPart(text).name, parts: [aPart(text).name], size: 1 };
    },
  };
  const blobs = await aStore(t);
  const ignore = () => undefined;
  const startDaemon = () =>
    new SnapshotScheduler({
      ...{ driver, blobs, journal, intervalMs: 3_600_000, stepsOf: ignore, clock: { now: Date.now } },
      ...{ progress: { note: ignore }, health: { note: ignore }, log: { info: ignore, warn: ignore } },
    });
  const snapshots = startDaemon();
  const record = () => journal.find(lease) ?? assert.fail();
  return {
    ...{ pod, events, snapshots, startDaemon, record },
    async commit(text: string) {
      [pod.text, pod.state.isCommitting] = [text, true];
      const answered = once(events, "answered");
      snapshots.consider(record(), [0], signal, "commit");
      return (await answered)[0];
    },
    /** Blocks the next complete copy until the event `resume`. Resolves once that copy has begun. */
    stallNextCopy: () =>
      new Promise<void>((resolve) => {
        pod.duringCopy = (until) => {
          pod.duringCopy = async () => undefined;
          resolve();
          return once(events, "resume", { signal: until });
        };
      }),
    end(text: string, phase: string, daemon = snapshots) {
      [pod.text, pod.state] = [text, { ...pod.state, hasEnded: true, ...inPhase(phase) }];
      return daemon.save(record(), [0], signal);
    },
    restored: async () => `${Buffer.from(await blobs.read(record().output?.trees[0]?.root ?? "0x"))}`,
  };
}

describe("a commit", () => {
  it("returns during an earlier copy, which finishes before the newest commit is copied", async (t) => {
    const { pod, events, snapshots, commit, stallNextCopy, restored } = await running(t);
    await Promise.all([stallNextCopy(), commit("1")]);
    for (const text of ["2", "3"]) await commit(text);
    pod.text = "half";
    events.emit("resume");
    await snapshots.settled();
    assert.deepEqual([pod.copied, await restored(), pod.holds.size], [["1", "3"], "3", 0]);
  });

  it("outlasts a broken copy, a restart of the daemon and a crash of the command", async (t) => {
    const { pod, snapshots, commit, end, startDaemon, restored, record } = await running(t);
    pod.duringCopy = () => Promise.reject(new Error("the connection broke"));
    await commit("1");
    await snapshots.settled();
    pod.duringCopy = async () => undefined;
    await end("later", "calm", startDaemon());
    assert.deepEqual(
      [await restored(), record().snapshot?.kind, record().newer?.kind],
      ["1", "commit", "unsaved"],
    );
  });

  it("that does not fit fails with the cause, and the one before it stays", async (t) => {
    const { pod, snapshots, commit, restored } = await running(t);
    assert.equal(await commit("1"), undefined);
    await snapshots.settled();
    pod.state.output = { state: "2", isEmpty: false, bytes: 2 ** 50 };
    assert.match(await commit("2"), /more than `output.maxSize` allows/);
    await snapshots.settled();
    assert.deepEqual([await restored(), pod.holds.size], ["1", 0]);
  });

  it("needs every worker that has files in it", () => {
    const empty = { state: "a", isEmpty: true };
    const commit = { ...empty, output: empty, hold: "1", scratchBytes: 0, pausedMs: 0 };
    const holding = aMoment({ commit });
    assert.ok(heldCommitOf([holding, holding]));
    assert.equal(heldCommitOf([holding, aMoment({ commit: { ...commit, hold: "2" } })]), undefined);
    assert.ok(heldCommitOf([holding, undefined], [undefined, aMoment(commit)]));
    assert.equal(
      heldCommitOf([holding, undefined], [undefined, aMoment({ ...commit, isEmpty: false })]),
      undefined,
    );
    const lease = { ...aLease(), attempt: 1 };
    assert.equal(commitProblemOf(lease, [holding, aMoment({ problem: "no room" })]), "at worker 1, no room");
  });
});

describe("scratch data", () => {
  it("does not cost the last save if the pod vanishes during its copy", async (t) => {
    const { pod, commit, stallNextCopy, end, restored } = await running(t);
    pod.state.scratchBytes = MUCH_SCRATCH;
    await Promise.all([stallNextCopy(), commit("1")]);
    pod.duringCopy = () => Promise.reject(new DekuperError("OUTPUT_UNREADABLE", "The pod is gone."));
    await end("on SIGTERM", "finished");
    assert.deepEqual([pod.copied[0], await restored()], ["1 without scratch", "on SIGTERM without scratch"]);
  });

  it("is complete if the pod stays, also when the last save is cut short", async (t) => {
    for (const [phase, wanted] of [
      ["finished", "last"],
      ["saving", "1"],
    ] as const) {
      const { pod, commit, stallNextCopy, end, restored } = await running(t);
      pod.state.scratchBytes = MUCH_SCRATCH;
      await Promise.all([stallNextCopy(), commit("1")]);
      await end("last", phase);
      assert.deepEqual([await restored(), pod.holds.size], [wanted, 0]);
    }
  });
});
