/** What keeps a worker from becoming ready, and so from being ordered. */
import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import type { AgentRequest } from "../../src/cluster/agents/agent-request.ts";
import type { PodJson } from "../../src/cluster/api/kubernetes-api.ts";
import type { GpuDevice } from "../../src/cluster/gpu-devices.ts";
import type { PolicyGateMode } from "../../src/cluster/objects/pod.ts";
import { observationOf } from "../../src/cluster/workers/observe.ts";
import { CANARY_TIMEOUT_MS, POLICY_TIMEOUT_MS, PolicyGate } from "../../src/cluster/workers/policy-gate.ts";
import { aLease, anOrder, aPod, atWait, jobOf, saying, waiting } from "./builders.ts";

const annotated = (pod: PodJson, more: object | undefined): PodJson => ({
  ...pod,
  metadata: { ...pod.metadata, annotations: { ...pod.metadata?.annotations, ...more } },
});

describe("a worker's GPUs", () => {
  function observe(product: string, ...gpus: GpuDevice[]) {
    const machine = {
      metadata: { labels: { "nvidia.com/gpu.product": product } },
      status: { allocatable: { "nvidia.com/gpu": "2" } },
    };
    const { template } = jobOf(anOrder({ gpus: gpus.length }), { nodes: [machine] }).job;
    const seen = observationOf(
      aLease([annotated(aPod(), template.metadata?.annotations)]),
      saying({ ...atWait, gpus }),
    );
    return seen?.reason === "GpusFailed" ? seen.message : seen?.stage;
  }
  const rtx = { name: "NVIDIA GeForce RTX 4090", memoryMiB: 24_564 };

  it("pass if they are what the offer has, or if the image cannot measure them", () => {
    assert.equal(observe("NVIDIA-GeForce-RTX-4090", rtx, rtx), "ready");
    assert.equal(observe("NVIDIA-TITAN-X-Pascal", { name: "NVIDIA TITAN X (Pascal)" }), "ready");
    assert.equal(observe("NVIDIA-GeForce-RTX-4090", {}), "ready");
  });

  it("fail as another model, with less memory or as a slice, even if the task takes any GPU", () => {
    assert.equal(
      observe("NVIDIA-GeForce-RTX-4090", rtx, { name: "NVIDIA T400", memoryMiB: 2_048 }),
      "The pod's GPUs do not work: it has 1x RTX-4090 24GB and 1x T400 2GB, but the offer was for RTX-4090.",
    );
    for (const less of [{ memoryMiB: 40_960 }, { isSlice: true }])
      assert.match(
        observe("A100-SXM4-80GB", { name: "NVIDIA A100", ...less }) ?? "",
        /offer was for A100 80GB/,
      );
  });
});

it("a cluster that builds a pod's image reports progress as no problem, and its failure as one", () => {
  const observe = (annotations: object) => {
    const pod = annotated(aPod(0, { helper: waiting("ErrImagePull") }), annotations);
    const { reason, message } = observationOf(aLease([pod]), saying()) ?? {};
    return [reason, message];
  };
  assert.deepEqual(observe({ "dekuper.io/image-progress": "Half done." }), [undefined, "Half done."]);
  assert.deepEqual(observe({ "dekuper.io/image-error": "the disk is full" }), [
    "ImageBuildFailed",
    "The image cannot be prepared: the disk is full.",
  ]);
});

describe("a worker that waits for its network policy", () => {
  function aWorker(t: TestContext, mode: PolicyGateMode = "strict", canaryStart = Promise.resolve()) {
    const network = { isOpen: true, isCanaryLive: true, isAgentBroken: false };
    const state = { ...atWait, ready: false, awaitsPolicy: true };
    const ask = async ({ path }: AgentRequest) => {
      if (path === "/isolated") return Object.assign(state, { ready: true, awaitsPolicy: false });
      return network.isAgentBroken ? {} : { reached: network.isOpen && network.isCanaryLive };
    };
    const confirm = async () => assert.ok(network.isCanaryLive, "the canary pod has ended");
    let [now, tick] = [0, Promise.withResolvers<void>()];
    const gate = new PolicyGate({
      linkTo: () => ({ state, ask }),
      canaries: { on: () => canaryStart.then(() => ({ addresses: ["10.0.0.9:1"], confirm })) },
      clock: { now: () => now, sleep: () => tick.promise },
      isOwn: () => true,
      mode,
    });
    t.after(() => gate.keep(new Set()));
    const pod = { ...aPod(), spec: { ...jobOf().spec, nodeName: "machine" } } as object as PodJson;
    const after = async (ms: number) => {
      now += ms;
      tick.resolve();
      tick = Promise.withResolvers();
      gate.tend([pod]);
      await new Promise(setImmediate);
      const seen = observationOf(aLease([pod]), saying(state), (uid) => gate.problemOf(uid));
      return seen?.reason === undefined ? (seen?.stage ?? "") : `${seen.message}`;
    };
    return { network, after };
  }

  it("has a problem after the timeout, and still starts once the canary is blocked", async (t) => {
    const { network, after } = aWorker(t);
    assert.deepEqual([await after(0), await after(POLICY_TIMEOUT_MS - 1)], ["pending", "pending"]);
    assert.match(await after(1), /network policy was not seen in force: it can still reach a pod/);
    network.isOpen = false;
    assert.equal(await after(1), "ready");
  });

  it("gives a canary that is still starting much longer, and then has the whole timeout", async (t) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const [slow, stuck] = [aWorker(t, "strict", promise), aWorker(t, "strict", new Promise(() => undefined))];
    assert.deepEqual([await slow.after(0), await slow.after(5 * POLICY_TIMEOUT_MS)], ["pending", "pending"]);
    resolve();
    assert.deepEqual([await slow.after(0), await slow.after(POLICY_TIMEOUT_MS - 1)], ["pending", "pending"]);
    assert.match(await slow.after(1), /it can still reach a pod/);
    await stuck.after(0);
    assert.match(await stuck.after(CANARY_TIMEOUT_MS), /the canary pod has not started/);
  });

  it("takes neither a dead canary nor an unreadable answer for a policy", async (t) => {
    const { network, after } = aWorker(t);
    network.isAgentBroken = true;
    assert.equal(await after(0), "pending");
    Object.assign(network, { isAgentBroken: false, isCanaryLive: false });
    assert.match(await after(POLICY_TIMEOUT_MS), /the canary pod has ended/);
  });

  it("starts after the timeout if it is the doctor's, which reports what it reaches", async (t) => {
    const { after } = aWorker(t, "lenient");
    assert.deepEqual([await after(0), await after(POLICY_TIMEOUT_MS)], ["pending", "ready"]);
  });
});
