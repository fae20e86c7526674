import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { ClientRequest } from "node:http";
import { describe, it } from "node:test";
import { signalProcess } from "@dekuper/protocol/host";
import type { ClusterDriver } from "../../src/cluster/driver.ts";
import { until as eventually } from "../until.ts";
import { ApiProxy, type Fate } from "./api-proxy.ts";
import { pidOf } from "./embedded-cluster.ts";
import { anInstance, renewedAt } from "./leader-locks.ts";
import {
  aLease,
  dismiss,
  logOf,
  look,
  openDriver,
  prepare,
  sh,
  soon,
  start,
  unschedulable,
  untilStage,
} from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

/** Checks that the driver does not answer, and that the caller may try again. */
async function assertUnreachable(driver: ClusterDriver, why: string): Promise<void> {
  await assert.rejects(driver.observe(soon()), { code: "CLUSTER_UNREACHABLE", retryable: true }, why);
}

const driver = await openDriver();

it("the driver keeps its connection to the API server", async () => {
  const sent: { request: ClientRequest }[] = [];
  const note = (message: unknown) => sent.push(message as (typeof sent)[number]);
  subscribe("http.client.request.start", note);
  await driver.observe(soon());
  unsubscribe("http.client.request.start", note);
  assert.ok(sent.some(({ request }) => request.reusedSocket && request.path.startsWith("/api")));
});

describe("a part of the cluster that fails", () => {
  const next = sharedPods(driver);

  it("is unreachable, not empty, if it is the API server, and costs neither pods nor the leader lock", async () => {
    const lease = await next();
    const { workers } = await prepare(driver, lease);
    const instance = anInstance();
    const lock = await driver.acquireLeaderLock(instance, soon());
    const before = await renewedAt(instance);
    // Longer than a renewal of the lock takes to come due.
    await using impatient = await openDriver({ node: driver.node, callSeconds: 12 });
    const pid = await pidOf("kube-apiserver");
    signalProcess(pid, "SIGSTOP");
    try {
      await assertUnreachable(impatient, "stopped");
    } finally {
      signalProcess(pid, "SIGCONT");
    }
    for (const one of [driver, impatient])
      assert.deepEqual((await untilStage(one, lease, "ready")).workers, workers);
    await eventually(async () => (await renewedAt(instance)) > before, "the lock is renewed", 250);
    assert.equal(lock.lost.aborted, false);
    await lock.release();
  });

  it("costs no worker if it is the kubelet: its command goes on, and the daemon finds it again", async () => {
    const lease = await next({ command: sh("while :; do date; sleep 0.2; done") });
    await start(driver, lease);
    const { workers } = await untilStage(driver, lease, "running");
    const killed = await pidOf("kubelet");
    signalProcess(killed, "SIGKILL");
    await eventually(async () => (await pidOf("kubelet").catch(() => killed)) !== killed, "it is back", 250);
    const lengths = new Set<number>();
    const hasGrown = async () => lengths.add((await logOf(driver, lease)).length).size > 1;
    await eventually(() => hasGrown().catch(() => false), "the log grows", 250);
    const seen = await untilStage(driver, lease, "running");
    assert.deepEqual([seen.attempt, seen.workers], [1, workers]);
  });
});

describeBeside("a connection that fails", { concurrency: 3 }, () => {
  it("never makes a list of the cluster shorter than it is", async () => {
    const proxy = await ApiProxy.open();
    await using own = await openDriver({ kubeconfig: proxy.kubeconfig });
    await using lease = await aLease({ resources: unschedulable });
    await own.prepare(lease, soon());
    assert.ok(await look(own, lease));
    const fates: Fate[] = [
      "break",
      "lose",
      { status: 503 },
      { status: 429 },
      { status: 410, body: '{"kind":"Status","code":410,"reason":"Expired"}' },
      { status: 200, body: '{"kind":"PodList","items":[' },
      { status: 200, body: '{"kind":"Status","status":"Failure"}' },
      { downAfter: 150 },
    ];
    for (const list of ["/api/v1/namespaces", "/apis/batch/v1/jobs", "/api/v1/pods"]) {
      for (const fate of fates) {
        proxy.decide = ({ path, query }) => (path === list && !query.has("watch") ? fate : "pass");
        await assertUnreachable(own, `${list} ${JSON.stringify(fate)}`);
      }
    }
    proxy.decide = () => "pass";
    assert.ok(await look(own, lease));
  });

  it("does not make a lease look deleted that is made while the cluster is listed", async () => {
    const proxy = await ApiProxy.open();
    await using own = await openDriver();
    await using looking = await openDriver({ kubeconfig: proxy.kubeconfig, node: own.node });
    await using lease = await aLease({ resources: unschedulable });
    let made: Promise<void> | undefined;
    proxy.decide = async ({ path, query }): Promise<Fate> => {
      if (query.has("watch") || path !== "/api/v1/namespaces") return "pass";
      made ??= own.prepare(lease, soon());
      await made;
      return "pass";
    };
    assert.notEqual((await look(looking, lease))?.stage, "gone");
  });

  it("only loses hints if it goes silent: lists stay correct, and hints come back", async () => {
    const proxy = await ApiProxy.open();
    await using own = await openDriver({ kubeconfig: proxy.kubeconfig, watchSeconds: 2 });
    let hints = 0;
    const off = own.onHint(() => {
      hints += 1;
    });
    const lease = await aLease({ resources: unschedulable });
    await own.prepare(lease, soon());
    await eventually(() => hints > 0, "a pod that changes is a hint");
    let watches = 0;
    proxy.decide = ({ query }) => {
      if (!query.has("watch")) return "pass";
      watches += 1;
      return watches === 1 ? "silent" : "pass";
    };
    await eventually(() => watches > 0);
    await dismiss(lease);
    await untilStage(own, lease, "gone");
    await eventually(() => watches > 1);
    hints = 0;
    await using next = await aLease({ resources: unschedulable });
    await own.prepare(next, soon());
    await eventually(() => hints > 0);
    off();
  });
});
