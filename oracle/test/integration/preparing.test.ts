import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { isDekuperError } from "@dekuper/protocol";
import type { V1Job } from "@kubernetes/client-node";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { ApiProxy, type Fate, type SeenRequest } from "./api-proxy.ts";
import { api, core, see } from "./embedded-cluster.ts";
import { aLease, kindsOf, look, openDriver, runToEnd, sh, soon, unschedulable, until } from "./leases.ts";
import { describeBeside } from "./side-by-side.ts";

const driver = await openDriver();

describeBeside("preparing a lease", { concurrency: 4 }, () => {
  it("continues after a crash behind any of its calls, and never makes pods without their fences", async () => {
    const proxy = await ApiProxy.open();
    await using restarted = await openDriver();
    await using crashing = await openDriver({ kubeconfig: proxy.kubeconfig, node: restarted.node });
    let steps = 1;
    for (let crashAfter = 1; crashAfter <= steps; crashAfter += 1) {
      await using lease = await aLease({ resources: unschedulable });
      let arrived = 0;
      proxy.decide = ({ query }) => {
        if (query.has("watch")) return "pass";
        arrived += 1;
        if (arrived < crashAfter) return "pass";
        return arrived === crashAfter ? "lose" : "break";
      };
      const crashed = await crashing.prepare(lease, soon()).then(
        () => false,
        (error: unknown) => isDekuperError(error, "CLUSTER_UNREACHABLE"),
      );
      proxy.decide = () => "pass";
      steps = crashed ? crashAfter + 1 : steps;
      const kinds = await kindsOf(lease);
      if (kinds.includes("Job"))
        assert.deepEqual(kinds, ["Job", "NetworkPolicy", "ServiceAccount"], `after ${crashAfter} calls`);
      await restarted.prepare(lease, soon());
      await until(restarted, lease, "it has a pod", (seen) => seen?.workers[0]?.podUid !== undefined);
    }
    assert.ok(steps >= 6, `only ${steps} calls were seen`);
  });

  it("asks for the pods only after both fences are answered", async () => {
    const proxy = await ApiProxy.open();
    await using own = await openDriver({ kubeconfig: proxy.kubeconfig });
    await using lease = await aLease({ resources: unschedulable });
    let fencesUnderWay = 0;
    let fencesAtJob: number | undefined;
    proxy.decide = async ({ method, path }): Promise<Fate> => {
      if (method === "PATCH" && /serviceaccounts|networkpolicies/.test(path)) {
        fencesUnderWay += 1;
        await sleep(200);
        fencesUnderWay -= 1;
      }
      if (method === "POST" && path.endsWith("/jobs")) fencesAtJob = fencesUnderWay;
      return "pass";
    };
    await own.prepare(lease, soon());
    assert.equal(fencesAtJob, 0);
    const isWrite = ({ method, query }: SeenRequest) => method !== "GET" && !query.has("dryRun");
    const writes = proxy.seen
      .filter(isWrite)
      .map(({ method, path }) => `${method} ${path.split("/").at(-1)}`);
    assert.deepEqual(writes.slice(-2), ["POST jobs", `PATCH ${namespaceOf(lease)}`]);
  });

  it("works for the smallest task that can be ordered", async () => {
    await using lease = await aLease({ command: sh("exit 0"), resources: { memoryMiB: 16, storageMiB: 1 } });
    assert.equal((await runToEnd(driver, lease)).end?.exitCode, 0);
  });

  it("refuses a namespace of that name that another program made, and leaves it as it is", async () => {
    const lease = await aLease();
    await core.createNamespace({ body: { metadata: { name: namespaceOf(lease) } } });
    const before = await see<object>(`/api/v1/namespaces/${namespaceOf(lease)}`);
    await assert.rejects(driver.prepare(lease, soon()), { code: "CLUSTER_REFUSED" });
    await assert.rejects(driver.tearDown(lease, soon()), { code: "CLUSTER_REFUSED" });
    assert.deepEqual(await see<object>(`/api/v1/namespaces/${namespaceOf(lease)}`), before);
    assert.equal(await look(driver, lease), undefined);
  });

  it("refuses a namespace that another program makes at the same time", async () => {
    const proxy = await ApiProxy.open();
    await using own = await openDriver({ kubeconfig: proxy.kubeconfig });
    const lease = await aLease();
    let written = false;
    proxy.decide = async ({ method }): Promise<Fate> => {
      if (method !== "GET" && !written) {
        written = true;
        await core.createNamespace({ body: { metadata: { name: namespaceOf(lease) } } });
      }
      return "pass";
    };
    await assert.rejects(own.prepare(lease, soon()), { code: "CLUSTER_REFUSED" });
    const { metadata } = await see<{ metadata: { labels: object } }>(
      `/api/v1/namespaces/${namespaceOf(lease)}`,
    );
    assert.deepEqual(Object.keys(metadata.labels), ["kubernetes.io/metadata.name"]);
  });

  it("refuses an order that needs stronger isolation than the cluster has", async () => {
    await using own = await openDriver({ userNamespaces: false });
    const lease = await aLease({ resources: { isolation: "user-namespace" } });
    await assert.rejects(own.prepare(lease, soon()), { code: "CLUSTER_REFUSED" });
    await assert.rejects(
      see(`/api/v1/namespaces/${namespaceOf(lease)}`),
      { status: 404 },
      "nothing was made",
    );
  });

  it("is ended by Kubernetes itself if its oracle never comes back", async () => {
    await using lease = await aLease({ resources: unschedulable });
    await driver.prepare(lease, soon());
    await until(driver, lease, "it has a pod", (seen) => seen?.workers[0]?.podUid !== undefined);
    const job = `/apis/batch/v1/namespaces/${namespaceOf(lease)}/jobs/worker`;
    await api.merge(job, { spec: { activeDeadlineSeconds: 1 } }, soon());
    const gone = await until(driver, lease, "it is gone", (seen) => seen?.stage === "gone");
    assert.equal(gone.reason, "DeadlineExceeded");
    assert.equal((await see<V1Job>(job)).status?.active ?? 0, 0);
  });

  it("is refused with the cluster's own message if a policy forbids it", async () => {
    const proxy = await ApiProxy.open();
    await using own = await openDriver({ kubeconfig: proxy.kubeconfig });
    const lease = await aLease();
    const body = '{"kind":"Status","code":403,"reason":"Forbidden","message":"exceeded quota: gpus"}';
    proxy.decide = ({ method, path }) =>
      method === "POST" && path.endsWith("/pods") ? { status: 403, body } : "pass";
    await assert.rejects(own.prepare(lease, soon()), {
      code: "CLUSTER_REFUSED",
      message: /exceeded quota: gpus/,
    });
    assert.equal((await look(own, lease))?.message, "The pod has not been created yet.");
    await own.tearDown(lease, soon());
    assert.equal(await look(own, lease), undefined);
  });
});
