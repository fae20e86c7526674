import assert from "node:assert/strict";
import { cpus } from "node:os";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { V1Job } from "@kubernetes/client-node";
import {
  type DoctorOptions,
  type DoctorReport,
  runDoctor as doctor,
  PROBE_OPERATOR_ADDRESS,
} from "../../src/monitoring/doctor/doctor.ts";
import { ApiProxy, type Fate, type SeenRequest } from "./api-proxy.ts";
import { api, core, imageOf, kubeconfigOf, oracleAccount } from "./embedded-cluster.ts";
import { withoutPacketFilter } from "./packet-filter.ts";

/** Names of probes' namespaces. */
async function probeNamespaces(): Promise<string[]> {
  const { items } = await core.listNamespace({ labelSelector: `dekuper.io/node=${PROBE_OPERATOR_ADDRESS}` });
  return items
    .filter(({ status }) => status?.phase !== "Terminating")
    .map(({ metadata }) => metadata?.name ?? "");
}

async function leaveBehind(name: string): Promise<void> {
  const labels = {
    "app.kubernetes.io/managed-by": "dekuper",
    "dekuper.io/node": PROBE_OPERATOR_ADDRESS,
    "pod-security.kubernetes.io/enforce": "restricted",
  };
  await core.createNamespace({ body: { metadata: { name, labels } } });
}

const failures = ({ checks }: DoctorReport): string[] =>
  checks.filter(({ ok }) => !ok).map(({ check, detail }) => `${check}: ${detail}`);
const namesOf = (lines: readonly string[]): string[] => lines.map((line) => line.split(":")[0] ?? "");

/** Longer than any pod needs to start on a busy machine, and than any request takes there. */
const patience = { startSeconds: 180, callSeconds: 180 };

/** Stands in for all places outside: a port of the test's own cluster, which has no way out. */
const standIn = [`${new URL(api.server).hostname}:8181`];
const runDoctor = (options: DoctorOptions) =>
  doctor({ ...options, targets: { metadata: standIn, outside: standIn } });

/** Keeps pods with a user namespace or a missing RuntimeClass from starting, as a runtime would, and ends their Job at once. */
function endUserNamespaces(body: string): string {
  const job = JSON.parse(body) as V1Job;
  const pod = job.spec?.template.spec;
  if (job.spec && (pod?.hostUsers === false || pod?.runtimeClassName === "missing")) {
    pod.nodeSelector = { "kubernetes.io/hostname": "none" };
    job.spec.activeDeadlineSeconds = 1;
  }
  return JSON.stringify(job);
}

describe("the doctor", { concurrency: true }, () => {
  it("proves user-namespace isolation if the cluster enforces everything", async () => {
    await leaveBehind("dkp-probe-young");
    const report = await runDoctor({ kubeconfig: oracleAccount, agentImage: imageOf("agent"), ...patience });
    assert.deepEqual(failures(report), []);
    assert.equal(report.isolation, "user-namespace");
    const details = new Map(report.checks.map(({ check, detail }) => [check, detail]));
    assert.equal(details.get("gpus"), "2x H100");
    assert.match(details.get("API server") ?? "", /^A task cannot connect \(2 tried\)$/);
    assert.equal(details.get("gateway"), "A task's gateway to the Internet starts");
    assert.match(details.get("GPU pod") ?? "", /^A pod gets its H100$|all GPUs are in use/);
    assert.match(details.get("allocator") ?? "", new RegExp(`has ${cpus().length} vCPUs`));
    assert.equal(details.get("DNS"), "A task resolves no names");
    assert.match(details.get("memory kills") ?? "", /dies alone/);
    assert.match(details.get("inotify") ?? "", /^Pods may use (only )?\d+ /);
    assert.ok((await probeNamespaces()).includes("dkp-probe-young"), "another doctor may work there");
  });

  it("deletes what it made if it is interrupted", async () => {
    const proxy = await ApiProxy.open();
    const stop = new AbortController();
    proxy.decide = ({ method, path }) => {
      if (method === "POST" && /dkp-.*-0\/jobs$/.test(path)) stop.abort();
      return "pass";
    };
    await assert.rejects(
      runDoctor({
        kubeconfig: proxy.kubeconfig,
        agentImage: imageOf("agent"),
        signal: stop.signal,
        ...patience,
      }),
      () => stop.signal.aborted,
    );
    const made = proxy.seen.flatMap(
      ({ path }) => /^\/api\/v1\/namespaces\/(dkp-[^/]+)/.exec(path)?.[1] ?? [],
    );
    assert.equal(new Set(made).size, 3, "the trial of user namespaces, the neighbour and the lease");
    const left = await probeNamespaces();
    assert.deepEqual(
      made.filter((name) => left.includes(name)),
      [],
    );
  });

  it("names the rights that an account lacks, and makes nothing", async () => {
    await core.createNamespacedServiceAccount({
      namespace: "default",
      body: { metadata: { name: "stranger" } },
    });
    const kubeconfig = await kubeconfigOf("default", "stranger");
    const report = await runDoctor({ kubeconfig, agentImage: imageOf("agent") });
    assert.equal(report.isolation, "container");
    const rights = report.checks.find(({ check }) => check === "rights");
    assert.match(rights?.detail ?? "", /get namespaces.*create pods.*create jobs.*patch networkpolicies/);
    assert.match(rights?.hint ?? "", /rbac\.yaml/);
  });

  it("says why if its image cannot be pulled", async () => {
    const agentImage = `localhost/missing@sha256:${"cd".repeat(32)}`;
    // The doctor tells how far the pod came in the time that it was given, and a busy machine needs more.
    for (let seconds = 5; ; seconds *= 3) {
      const report = await runDoctor({
        kubeconfig: oracleAccount,
        agentImage,
        ...patience,
        startSeconds: seconds,
      });
      assert.equal(report.isolation, "container");
      const said = failures(report).join("\n");
      if (/ErrImagePull|ImagePullBackOff/.test(said)) return;
      assert.ok(seconds < 100, said);
    }
  });
});

describe("the doctor of a cluster that enforces nothing", () => {
  it("says what is not enforced, proves no isolation, and deletes what killed doctors left", async () => {
    const proxy = await ApiProxy.open();
    // An API server without the admission plugins takes every pod.
    const isDryRun = ({ method, path, query }: SeenRequest) =>
      method === "POST" && path.endsWith("/pods") && query.get("dryRun") === "All";
    proxy.decide = (request): Fate => {
      if (isDryRun(request)) return { status: 201, body: '{"kind":"Pod","spec":{"hostUsers":false}}' };
      const makesPods = request.method === "POST" && request.path.endsWith("/jobs");
      return makesPods ? { rewrite: endUserNamespaces } : "pass";
    };
    await leaveBehind("dkp-probe-left");
    await sleep(2_100);
    const report = await withoutPacketFilter(() =>
      runDoctor({
        kubeconfig: proxy.kubeconfig,
        agentImage: imageOf("agent"),
        staleAfterSeconds: 1,
        runtimeClass: "missing", // the device plugin stands still too
        ...patience,
      }),
    );
    assert.deepEqual(namesOf(failures(report)).sort(), [
      "API server",
      "DNS",
      "GPU pod",
      "from other pods",
      "kubelet",
      "metadata",
      "other pods",
      "outside",
      "pod security",
      "user namespace",
    ]);
    assert.equal(report.isolation, "container");
    const pods = report.checks.find(({ check }) => check === "other pods");
    assert.match(pods?.hint ?? "", /^Install a network plugin that enforces NetworkPolicy/);
    assert.match(report.checks.find(({ check }) => check === "pod security")?.detail ?? "", /privileged/);
    assert.deepEqual(await probeNamespaces(), []);
  });
});
