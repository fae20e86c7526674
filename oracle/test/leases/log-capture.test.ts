import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { DekuperError, type LeaseRef } from "@dekuper/protocol";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { ClusterDriver, ReadLogOptions } from "../../src/cluster/driver.ts";
import { LogCapture } from "../../src/leases/log-capture.ts";
import { createLogStore } from "../../src/storage/logs/log-store.ts";
import { closeAfter, type Ends } from "../close-after.ts";
import { bytes32 } from "../storage/journal/builders.ts";
import { until } from "../until.ts";

const { signal } = new AbortController();
const unreachable = new DekuperError("CLUSTER_UNREACHABLE", "The API does not answer.");
const lease: LeaseRef = { taskId: bytes32(2), index: 0 };

/** A pod that has printed `printed` so far; `broken` ends each stream with an error. */
class Pod implements Pick<ClusterDriver, "readLog"> {
  printed = "";
  broken: Error | undefined;
  isRunning = true;
  /** Streams give nothing and do not end. */
  isSilent = false;
  /** What the agent no longer has: from the first offset up to the second. */
  gap: readonly [number, number] = [0, 0];
  reads = 0;

  async readLog(_: LeaseRef, { offset, follow }: ReadLogOptions, until: AbortSignal) {
    this.reads++;
    const [from, to] = this.gap;
    const start = offset >= from && offset < to ? to : offset;
    return { offset: start, bytes: this.bytes(start, follow, until) };
  }

  private async *bytes(start: number, follow: boolean, until: AbortSignal): AsyncGenerator<Uint8Array> {
    for (let at = start; ;) {
      until.throwIfAborted();
      const end = start < this.gap[0] ? this.gap[0] : this.printed.length;
      if (this.isSilent) await sleep(5);
      else if (at < end) {
        yield Buffer.from(this.printed.slice(at, end));
        at = end;
      } else if (this.broken !== undefined) throw this.broken;
      else if (!follow || !this.isRunning || end < this.printed.length) return;
      else await sleep(5);
    }
  }
}

function aCapture(t: Ends) {
  const captures: LogCapture[] = [];
  t.after(() => Promise.all(captures.map((capture) => capture.stop())));
  const store = closeAfter(t, createLogStore({ dir: scratchFolder(), secret: new Uint8Array(32) }));
  const pod = new Pod();
  const failures: unknown[] = [];
  const start = () => {
    const capture = new LogCapture({
      driver: pod,
      logs: store,
      onFailure: (_, error) => failures.push(error),
      silentMs: 500,
    });
    captures.push(capture);
    return capture;
  };
  const captured = () => text(store.whole({ ...lease, rank: 0 }));
  return { pod, capture: start(), start, captured, store, failures };
}

const first = [{ rank: 0, podUid: "a", state: "running" }] as const;

describe("capturing a worker's log", () => {
  it("copies it as it grows, with one stream however often it is asked to follow", async (t) => {
    const { pod, capture, captured } = aCapture(t);
    for (let looks = 0; looks < 5; looks++) capture.follow(lease, first, signal);
    pod.printed = "one\n";
    await until(async () => (await captured()) === "one\n");
    pod.printed += "two\n";
    await until(async () => (await captured()) === "one\ntwo\n");
    assert.equal(pod.reads, 1);
    assert.ok(((await capture.lastWrite(lease, 1)) ?? 0) > 0);
  });

  it("goes on where it was after a broken stream, and after a restart of the daemon", async (t) => {
    const { pod, capture, start, captured, failures } = aCapture(t);
    pod.printed = "one\n";
    pod.broken = unreachable;
    capture.follow(lease, first, signal);
    await until(() => failures.length === 1);
    assert.equal(failures[0], unreachable);
    pod.broken = undefined;
    pod.printed += "two\n";
    start().follow(lease, first, signal);
    await until(async () => (await captured()) === "one\ntwo\n");
  });

  it("appends the log of a new pod to that of the lost one", async (t) => {
    const { pod, capture, captured } = aCapture(t);
    pod.printed = "one\n";
    capture.follow(lease, first, signal);
    await until(async () => (await captured()) === "one\n");
    await capture.stop();
    pod.printed = "two\n";
    assert.equal(await text(await capture.finish(lease, { rank: 0, podUid: "b" }, signal)), "one\ntwo\n");
  });

  it("continues after a gap in the pod's log, and says how much is missing", async (t) => {
    const { pod, capture } = aCapture(t);
    pod.printed = "head 1234 tail\n";
    pod.gap = [5, 10];
    pod.isRunning = false;
    assert.match(
      await text(await capture.finish(lease, { rank: 0, podUid: "a" }, signal)),
      /^head .*5.*tail\n$/s,
    );
  });

  it("survives a full disk", async (t) => {
    const full = new Error("EIO");
    const { pod, capture, failures, store } = aCapture(t);
    store.append = () => Promise.reject(full);
    pod.printed = "one\n";
    capture.follow(lease, first, signal);
    await until(() => failures.length === 1);
    assert.equal(failures[0], full);
  });
});

describe("the log of an ended run", () => {
  it("is the captured part if the cluster has no more of it or does not answer", async (t) => {
    for (const change of [
      { broken: new DekuperError("CLUSTER_REFUSED", "No such pod.") },
      { isSilent: true },
    ]) {
      const { pod, capture, captured, store } = aCapture(t);
      pod.printed = "one\n";
      capture.follow(lease, first, signal);
      await until(async () => (await captured()) === "one\n");
      Object.assign(pod, change);
      for (let times = 0; times < 2; times++)
        assert.equal(await text(await capture.finish(lease, { rank: 0, podUid: "a" }, signal)), "one\n");
      assert.equal((await store.size({ ...lease, rank: 0 }))?.ended, true);
    }
  });

  it("is empty where nothing ever ran", async (t) => {
    const { capture } = aCapture(t);
    assert.equal(await text(await capture.finish(lease, { rank: 0 }, signal)), "");
  });
});
