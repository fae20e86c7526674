import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import type { Digest } from "@dekuper/protocol";
import { AgentConnection } from "../../src/cluster/agents/agent-link.ts";
import { sendChunksToPod } from "../../src/cluster/agents/chunk-delivery.ts";
import type { DirectPodRoute } from "../../src/cluster/agents/direct-route.ts";
import { connectToStartingPod } from "../../src/cluster/agents/early-link.ts";
import type { PodJson } from "../../src/cluster/api/kubernetes-api.ts";
import type { ChunkStorage } from "../../src/cluster/driver.ts";
import { labels } from "../../src/cluster/objects/names.ts";
import { observationOf } from "../../src/cluster/workers/observe.ts";
import { planRemediation } from "../../src/cluster/workers/remediation.ts";
import { aJob, aLease, aPod, atWait, running, saying, terminated, waiting } from "./builders.ts";
import { FakeAgent } from "./fake-agent.ts";

const creating = waiting("ContainerCreating");
const unreported = aPod(0, { prepare: creating, helper: creating, main: creating }, { phase: "Pending" });

describe("a pod that the kubelet has not reported yet", () => {
  const observe = (state: Parameters<typeof saying>[0], pods = [unreported]) =>
    observationOf(aLease(pods, { job: aJob(1) }), saying(state));

  it("is ready for the order once its agent is, and takes no command before the report", () => {
    const seen = observe(atWait);
    assert.deepEqual([seen?.isReadyEarly, seen?.stage], [true, "pending"]);
    const reported = observe(atWait, [aPod()]);
    assert.deepEqual([reported?.isReadyEarly, reported?.stage], [undefined, "ready"]);
  });

  it("is not ready while its agent is silent or lacks its GPUs, or the gateway does not run", () => {
    const gateway = { metadata: { labels: { [labels.gateway]: "true" } }, status: { phase: "Pending" } };
    assert.equal(observe(undefined)?.isReadyEarly, undefined);
    assert.equal(observe({ ...atWait, ready: false, gpuProblem: "0 of 8 GPUs" })?.isReadyEarly, undefined);
    assert.equal(observe(atWait, [unreported, gateway as PodJson])?.isReadyEarly, undefined);
  });

  it("gets parts over the link, and the rest on the direct way once it has an address", async (t) => {
    const agent = new FakeAgent();
    const link = Object.assign(new AgentConnection(agent.open, () => undefined), { isEarly: true });
    t.after(() => link.stop());
    const direct: Pick<DirectPodRoute, "transfer"> = {
      transfer: async (_, move) => ({ result: await move({ address: "", token: "" }) }),
    };
    agent.answer = () => {
      Object.assign(link, { isEarly: false, direct });
      return { status: 204 };
    };
    const sent: Digest[] = [];
    const plane = { send: async (_: unknown, names: readonly Digest[]) => void sent.push(...names) };
    const parts = { read: async () => new Uint8Array(1), plane } as object as ChunkStorage;
    await sendChunksToPod(link, ["0x1", "0x2", "0x3", "0x4"], parts, t.signal);
    assert.deepEqual(agent.seen.map(({ path }) => path).toSorted(), ["/parts/0x1", "/parts/0x2"]);
    assert.deepEqual(sent, ["0x3", "0x4"]);
  });
});

describe("the tries to reach an agent early", () => {
  /** The agent answers from `startsAt` on, in milliseconds of a clock that only the pauses move. */
  async function tried(t: TestContext, startsAt: number, signal = t.signal) {
    const agent = new FakeAgent();
    let now = 0;
    const sleep = async (ms: number) => {
      now += ms;
      agent.refusal = now < startsAt ? new Error("container not found") : undefined;
    };
    const link = await connectToStartingPod(
      () => new AgentConnection(agent.open, () => undefined),
      { now: () => now, sleep },
      signal,
    );
    t.after(() => link?.stop());
    return { link, now, tries: agent.connections };
  }

  it("end with a link soon after its container has started", async (t) => {
    const { link, now } = await tried(t, 900);
    assert.equal(link?.state?.ready, true);
    assert.ok(now <= 990, `${now} ms`);
  });

  it("are few if the machine pulls an image, and none once the pod is reported", async (t) => {
    const { link, tries } = await tried(t, 60_000);
    assert.deepEqual([link, tries], [undefined, 34]);
    assert.equal((await tried(t, 0, AbortSignal.abort())).tries, 0);
  });
});

describe("a pod whose containers have started without the agent", () => {
  const failed = terminated(128, "StartError", "no such file");
  const seenOf = (pod: PodJson) => {
    const { stage, reason, workers } = observationOf(aLease([pod]), saying()) ?? {};
    const { toReplace, toRetry } = planRemediation(aLease([pod]), saying());
    return [stage, reason, workers?.[0]?.state, toReplace.length, toRetry.length];
  };

  it("stays while the agent's image cannot be pulled, and names that cause", () => {
    const pod = aPod(0, { prepare: waiting("ErrImagePull"), helper: failed, main: failed });
    assert.deepEqual(seenOf(pod), ["pending", "ErrImagePull", "pending", 0, 0]);
  });

  it("is made again with back-off once the image is there, or if the copy has failed", () => {
    const late = aPod(0, { prepare: running, helper: failed, main: failed });
    assert.deepEqual(seenOf(late), ["pending", "StartError", "pending", 0, 1]);
    const refused = waiting("CreateContainerError");
    const uncopied = aPod(0, { prepare: terminated(0), helper: refused, main: refused });
    assert.deepEqual(seenOf(uncopied), ["pending", "CreateContainerError", "pending", 0, 1]);
  });
});
