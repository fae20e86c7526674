import assert from "node:assert/strict";
import { it } from "node:test";
import { execText } from "../../src/cluster/api/exec.ts";
import { reloadingKubeconfig } from "../../src/cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../src/cluster/api/kubernetes-api.ts";
import { renderNamespace } from "../../src/cluster/objects/network-policies.ts";
import { restrictedSecurityContext } from "../../src/cluster/objects/pod.ts";
import { api as admin, imageOf, oracleAccount } from "./embedded-cluster.ts";
import { soon } from "./leases.ts";
import { describeBeside } from "./side-by-side.ts";

const api = new KubernetesApi(reloadingKubeconfig(oracleAccount), 180_000);
const elsewhere = { message: /only in its own namespaces/ };
const object = (kind: string, name: string, namespace: string, more = {}) => ({
  apiVersion: kind === "Job" ? "batch/v1" : "v1",
  kind,
  metadata: { name, namespace },
  ...more,
});
const container = {
  name: "main",
  image: imageOf("busybox"),
  securityContext: { ...restrictedSecurityContext, runAsNonRoot: true },
};
/** It waits for a machine for ever, and costs nothing. */
const spec = { containers: [container], nodeSelector: { none: "none" }, serviceAccountName: "victim" };

describeBeside("the daemon's account", {}, () => {
  it("makes, changes, deletes and enters nothing in kube-system", async () => {
    const base = "/api/v1/namespaces/kube-system";
    await admin.create(object("ServiceAccount", "victim", "kube-system"), soon());
    await admin.create(object("Secret", "victim", "kube-system"), soon());
    await admin.create(object("Pod", "victim", "kube-system", { spec }), soon());
    await assert.rejects(api.create(object("Pod", "new", "kube-system", { spec }), soon()), elsewhere);
    await assert.rejects(
      api.create(object("Secret", "new", "kube-system"), soon()),
      /own namespaces|only logins/,
    );
    await assert.rejects(api.get(`${base}/secrets/victim`, soon()), { status: 403 });
    // An empty change would answer with the secret.
    await assert.rejects(api.merge(`${base}/secrets/victim`, {}, soon()), { status: 403 });
    await assert.rejects(api.delete(`${base}/pods/victim`, undefined, soon()), elsewhere);
    await assert.rejects(api.delete(`${base}/pods`, undefined, soon()), elsewhere);
    const target = { namespace: "kube-system", pod: "victim", container: "main" };
    await assert.rejects(execText(api, target, ["true"], soon()), /403|only in its own/);
    await assert.rejects(execText(admin, target, ["true"], soon()), /400|does not have a host/);
  });

  it("neither takes over a namespace by its labels, nor loosens its own", async () => {
    const own = renderNamespace(`0x${"11".repeat(20)}`, { taskId: `0x${"77".repeat(32)}`, index: 0 });
    const { name = "", labels } = own.metadata ?? {};
    const relabel = (namespace: string, to: unknown) =>
      api.merge(`/api/v1/namespaces/${namespace}`, { metadata: { labels: to } }, soon());
    await api.create(own, soon());
    await admin.create({ ...own, metadata: { name: "dkp-strange" } }, soon());
    for (const other of ["kube-system", "dkp-strange", "dekuper-system"])
      await assert.rejects(relabel(other, labels), elsewhere);
    await assert.rejects(api.delete("/api/v1/namespaces/dekuper-system", undefined, soon()), elsewhere);
    await assert.rejects(api.create({ ...own, metadata: { name: "dkp-open" } }, soon()), elsewhere);
    for (const loose of [{ enforce: "privileged" }, { enforce: null }, { "enforce-version": "v1.0" }]) {
      const change = Object.entries(loose).map(([key, value]) => [
        `pod-security.kubernetes.io/${key}`,
        value,
      ]);
      await assert.rejects(relabel(name, Object.fromEntries(change)), elsewhere);
    }
    const template = { spec: { ...spec, restartPolicy: "Never", hostPID: true } };
    await assert.rejects(
      api.create(object("Job", "spy", name, { spec: { template } }), soon()),
      /unprivileged pods/,
    );
    await assert.rejects(api.create(object("Secret", "other", name), soon()), /only logins/);
  });
});
