import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import type { LeaseRef } from "@dekuper/protocol";
import type { LeaseObservation, LeasePodsRequest } from "../../src/cluster/driver.ts";
import { CHECK_COOLDOWN_MS, CHECK_TIMEOUT_MS, GpuHolds } from "../../src/offers/gpu-holds.ts";
import { bytes32 } from "../storage/journal/builders.ts";

const signal = new AbortController().signal;
const order = { taskId: bytes32(1), index: 0 };
const STATES = {
  starting: { stage: "pending" },
  idle: { stage: "ready" },
  "in use": { stage: "pending", reason: "GpusInUse", gpusInUseOn: ["box"] },
} as const;
type State = keyof typeof STATES;
const seenAs = (lease: LeaseRef, state: State = "starting"): LeaseObservation => ({
  ...lease,
  ...STATES[state],
  namespace: "",
  attempt: 0,
  workers: [],
  terminating: false,
});

/** A machine with three unallocated GPUs. An order's pod has reported one in use, and is gone. */
async function checking() {
  const [made, deleted, time] = [[] as LeasePodsRequest[], [] as LeaseRef[], { now: 0 }];
  const unallocatedGpusOn = (host: string) => [{ host, gpus: 3, gpuModel: "H100" }];
  const holds = new GpuHolds({
    driver: {
      capacity: async () => ({ isolation: "container", machines: [], free: [], unallocatedGpusOn }),
      prepare: async (lease) => void made.push(lease),
      tearDown: async (lease) => void deleted.push(lease),
    },
    images: { agent: "agent", torch: "torch" },
    clock: { now: () => time.now },
    log: { info: () => undefined, warn: () => undefined },
  });
  const look = (leases: readonly LeaseObservation[]) => setImmediate(holds.look(leases, signal));
  await look([seenAs(order, "in use")]);
  assert.deepEqual([holds.isCheckingFor(order), made.length], [true, 0], "the order's pod still has the GPU");
  await look([]);
  /** Lets the placeholders report, and returns which of them stay. */
  const report = async (...states: State[]): Promise<boolean[]> => {
    await look(made.map((lease, at) => seenAs(lease, states[at])));
    return made.map((lease) => holds.claims(lease));
  };
  return { holds, made, deleted, time, look, report };
}

describe("a GPU that is in use outside Kubernetes", () => {
  it("is held by a placeholder until it is idle, and the machine's other GPUs stay for sale", async () => {
    const { holds, made, report } = await checking();
    assert.deepEqual(
      made.map(({ host, envelope }) => `${envelope.resources.gpus} of ${host} with ${envelope.image}`),
      Array(3).fill("1 of box with torch"),
    );
    assert.deepEqual(await report("idle", "starting", "idle"), [true, true, true]);
    assert.deepEqual(await report("idle", "in use", "idle"), [false, true, false]);
    assert.deepEqual(holds.inUse(), ["box"]);
    assert.deepEqual([holds.isCheckingFor(order), holds.probes()], [false, [made[0], made[2]]]);
    assert.deepEqual(await report("idle", "idle", "idle"), [false, false, false]);
  });

  it("is held although another placeholder never starts, and is released when the daemon stops", async () => {
    const { holds, made, deleted, time, report } = await checking();
    time.now += CHECK_TIMEOUT_MS;
    assert.deepEqual(await report("in use", "starting", "idle"), [true, false, false]);
    await holds.stop(signal);
    assert.ok(deleted.some(({ taskId }) => taskId === made[0]?.taskId));
  });

  it("is not held on a consumer's word, which then prompts no check for a while", async () => {
    const { holds, time, look, report } = await checking();
    assert.deepEqual(await report("idle", "idle", "idle"), [false, false, false]);
    await look([seenAs(order, "in use")]);
    assert.ok(!holds.isCheckingFor(order));
    time.now += CHECK_COOLDOWN_MS;
    await look([seenAs(order, "in use")]);
    assert.ok(holds.isCheckingFor(order));
  });
});
