import assert from "node:assert/strict";
import { after, beforeEach, describe, it } from "node:test";
import { DekuperError, envelopeOf, type RemoteInput } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import { WaitingPods } from "../../src/offers/waiting-pods.ts";
import { downloadPinOf, uploadPinOf } from "../../src/storage/chunks/pins.ts";
import type { DownloadStatus } from "../../src/storage/downloads/downloads.ts";
import { LeaseJournal, type LeaseRecord } from "../../src/storage/journal/leases.ts";
import { MemoryCluster } from "../life/memory-cluster.ts";
import { aPart } from "../peers/network.ts";
import { bytes32, aLease as prepared } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aStore } from "../stores.ts";
import { aMachine, aTaskSpec, tiny } from "../task-spec.ts";

const signal = new AbortController().signal;
const journal = new LeaseJournal(openDatabase({ after }).db, new Uint8Array(32), Date.now);
const blobs = await aStore({ after });

async function stored(pin: string, text: string): Promise<Hex> {
  const { name, bytes } = aPart(text);
  await blobs.put(pin, name, bytes);
  return name;
}

let tasks = 0;
function aLease(gpus: number, workers = 1, remoteInputs?: RemoteInput[]): LeaseRecord {
  const taskId = bytes32(++tasks);
  const envelope = { ...envelopeOf(aTaskSpec({ workers })), resources: tiny(gpus) };
  return journal.prepare({ ...prepared({ taskId }), envelope: { ...envelope, remoteInputs } });
}

describe("pods that wait for a hire", () => {
  let now: number;
  let cluster: MemoryCluster;
  let pods: WaitingPods;
  let seen: readonly LeaseObservation[];
  let download: DownloadStatus;
  let awaited: number | undefined;
  beforeEach(() => {
    for (const lease of journal.live()) journal.forget(lease);
    now = 10_000;
    seen = [];
    cluster = new MemoryCluster([]);
    pods = new WaitingPods({
      driver: cluster,
      seen: () => seen,
      blobs,
      downloads: {
        of: () => download,
        placed: (_, roots) => roots.map((root) => ({ root, to: "data", seed: root, salt: root })),
        tidy: (leases) => {
          awaited = leases?.length;
        },
      },
      journal,
      freeCapacity: async () => ({ free: [aMachine()], owed: [] }),
      now: () => now,
      log: { info: () => undefined, warn: () => undefined },
    });
  });

  const act = () => pods.look(signal).then(() => pods.settled());
  const look = async () => {
    seen = await cluster.observe();
    await act();
    seen = await cluster.observe();
  };

  it("are not ready before their inputs from the Internet are in them", async () => {
    const from = `https://bucket.example.org/data#listing=${"ab".repeat(32)}`;
    const lease = aLease(1, 1, [{ from, to: "data" }]);
    const wantsLinks = { from, first: 0 };
    download = { kind: "coming", doing: "downloading", wantsLinks };
    await pods.ask(lease);
    await look();
    assert.deepEqual(pods.standingOf(lease), download);
    const [root, content] = [await stored("spare/job", "root"), await stored("spare/job", "content")];
    download = { kind: "ready", trees: [{ root, parts: [root, content], size: 1 }] };
    await pods.ask(lease);
    assert.deepEqual(pods.standingOf(lease), { kind: "ready", hasInputs: false });
    await look();
    assert.deepEqual(pods.standingOf(lease), { kind: "ready", hasInputs: true });
    assert.deepEqual(
      [cluster.preloaded, (await blobs.partsOf([downloadPinOf(lease)])).size],
      [new Set([root]), 2],
    );
    assert.deepEqual(journal.find(lease)?.fetched, [root]);
  });

  it("get their inputs, and are ready, as soon as their agents are, before the kubelet reports them", async () => {
    const lease = aLease(1);
    const input = await stored("spare/early", "early");
    await pods.ask(lease);
    await look();
    await blobs.add(uploadPinOf(lease), [input]);
    seen = seen.map((one) => ({ ...one, stage: "pending" }));
    await act();
    assert.deepEqual([pods.standingOf(lease).kind, cluster.preloaded.size], ["coming", 0]);
    seen = seen.map((one) => ({ ...one, isReadyEarly: true }));
    await act();
    assert.deepEqual(pods.standingOf(lease), { kind: "ready", hasInputs: true });
    assert.deepEqual([...cluster.preloaded], [input]);
  });

  it("count as being in an order's way until the cluster has deleted them", async () => {
    await pods.ask(aLease(1));
    await look();
    assert.equal(pods.clearedAt(), undefined);
    now += 61;
    await act();
    seen = seen.map((one) => ({ ...one, terminating: true }));
    now += 100;
    await act();
    assert.equal(pods.clearedAt(), now);
    await look();
    now += 100;
    assert.equal(pods.clearedAt(), now - 100);
  });

  it("are deleted, and forgotten, a minute after their client fell silent", async () => {
    const lease = aLease(1);
    await pods.ask(lease);
    await look();
    assert.equal(pods.standingOf(lease).kind, "ready");
    now += 61;
    await look();
    assert.equal(cluster.size, 0);
    await look();
    assert.equal(journal.find(lease), undefined);
  });

  async function aLongDownload(seconds: number): Promise<LeaseRecord> {
    const lease = aLease(8, 1, [{ from: `hf://org/large@${"0".repeat(40)}`, to: "data" }]);
    download = { kind: "coming", doing: "downloading" };
    await pods.ask(lease);
    now += seconds;
    await pods.ask(lease);
    await look();
    return lease;
  }

  for (const [prepared, absent] of [
    [200, 200],
    [7_200, 600],
  ] as const)
    it(`stay, with their download, for ${absent} s without a client after ${prepared} s of preparation`, async () => {
      await aLongDownload(prepared);
      now += absent;
      await look();
      assert.deepEqual([cluster.size, awaited], [1, 1]);
      now += 1;
      await look();
      assert.deepEqual([cluster.size, awaited], [0, 0]);
    });

  it("yield to another order while their client is absent, but keep their download", async () => {
    const absent = await aLongDownload(600);
    now += 61;
    const present = aLease(8);
    await pods.ask(present);
    await look();
    assert.deepEqual([seen.map(({ taskId }) => taskId), awaited], [[present.taskId], 1]);
    pods.dismiss(absent);
    await look();
    assert.equal(awaited, 0);
  });

  it("get the inputs as they arrive, and a new pod gets them all", async () => {
    const lease = aLease(1, 2);
    const inputs = [await stored("spare/all", "1"), await stored("spare/all", "2")];
    await pods.ask(lease);
    const arrive = async (name: Hex | undefined) => {
      if (name !== undefined) await blobs.add(uploadPinOf(lease), [name]);
      await look();
      await act();
      assert.deepEqual(pods.standingOf(lease), { kind: "ready", hasInputs: true });
    };
    await arrive(undefined);
    for (const name of inputs) {
      cluster.preloaded.clear();
      await arrive(name);
      assert.deepEqual([...cluster.preloaded], [name], "the others are there already");
    }
    cluster.replace(1);
    seen = await cluster.observe();
    assert.deepEqual(pods.standingOf(lease), { kind: "ready", hasInputs: false });
    await arrive(undefined);
    assert.deepEqual(cluster.preloaded, new Set(inputs));
  });

  it("make way for a hired lease that finds no machine, and come back afterwards", async () => {
    const [hired, waiting] = [aLease(8), aLease(8)];
    await pods.ask(waiting);
    await pods.ask(hired);
    await look();
    journal.recordOrder(hired, now);
    seen = seen.map((lease) =>
      lease.taskId === hired.taskId ? { ...lease, stage: "pending", reason: "Unschedulable" } : lease,
    );
    await act();
    assert.ok(!(await cluster.observe()).some(({ taskId }) => taskId === waiting.taskId));
    assert.equal(pods.standingOf(waiting).kind, "yielding");
    await look();
    assert.equal(pods.standingOf(waiting).kind, "ready");
  });

  it("are given back within a minute if the cluster does not bring them up", async () => {
    cluster.refusal = "ImagePullBackOff";
    const lease = aLease(1);
    for (const end = now + 60; now < end; now += 10) {
      await pods.ask(lease);
      await look();
    }
    const refused = { reason: "pod-refused", has: "ImagePullBackOff" };
    assert.deepEqual(pods.standingOf(lease), { kind: "refused", refused });
    assert.equal(cluster.size, 0);
  });

  it("are given back within a minute if their container ends before anything was started", async () => {
    const lease = aLease(1);
    for (const end = now + 60; now < end; now += 10) {
      await pods.ask(lease);
      seen = (await cluster.observe()).map((one) => ({ ...one, stage: "ended" }));
      await act();
    }
    assert.equal(pods.standingOf(lease).kind, "refused");
  });

  it("are given back at once if the cluster refuses them", async () => {
    cluster.prepare = async () => {
      throw new DekuperError("CLUSTER_REFUSED", "No such runtime class.");
    };
    const lease = aLease(1);
    await pods.ask(lease);
    await look();
    const refused = { reason: "pod-refused", has: "No such runtime class." };
    assert.deepEqual(pods.standingOf(lease), { kind: "refused", refused });
  });

  it("are deleted after a restart that has lost their lease", async () => {
    const lease = aLease(1);
    await pods.ask(lease);
    await look();
    journal.forget(lease);
    await look();
    assert.equal(cluster.size, 0);
  });
});
