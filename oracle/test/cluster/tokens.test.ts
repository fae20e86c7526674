import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder, writeFiles } from "../../../packages/protocol/test/scratch.ts";
import { ApiError, asDekuperError } from "../../src/cluster/api/api-errors.ts";
import { reloadingKubeconfig } from "../../src/cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../src/cluster/api/kubernetes-api.ts";
import { ClusterView } from "../../src/leases/cluster-view.ts";
import { Health } from "../../src/offers/availability/health.ts";

const kubeconfigOf = (user: object) =>
  JSON.stringify({
    clusters: [{ name: "c", cluster: { server: "https://127.0.0.1:1" } }],
    users: [{ name: "u", user }],
    contexts: [{ name: "x", context: { cluster: "c", user: "u" } }],
    "current-context": "x",
  });

it("a token is read again from the kubeconfig and from its tokenFile, and a broken file changes nothing", async (t) => {
  let now = Date.now();
  t.mock.method(Date, "now", () => now);
  const folder = scratchFolder({ config: kubeconfigOf({ token: "first" }) });
  const api = new KubernetesApi(reloadingKubeconfig(join(folder, "config")));
  const tokenAfter = async (files: Record<string, string>) => {
    writeFiles(folder, files);
    now += 10_000;
    return ((await api.credentials()).headers as { Authorization: string }).Authorization;
  };
  assert.equal(await tokenAfter({ config: kubeconfigOf({ token: "second" }) }), "Bearer second");
  assert.equal(
    await tokenAfter({ config: kubeconfigOf({ tokenFile: "token" }), token: "third\n" }),
    "Bearer third",
  );
  assert.equal(await tokenAfter({ token: "fourth\n" }), "Bearer fourth");
  assert.equal(await tokenAfter({ config: "{" }), "Bearer fourth");
});

it("an expired token leaves leases alone, as a cluster that cannot be reached does, and its fix is named", async (t) => {
  const expired = asDekuperError(new ApiError(401, "Unauthorized", "Unauthorized"), "list leases");
  assert.equal(expired.code, "CLUSTER_UNREACHABLE");
  const view = new ClusterView({ observe: () => Promise.reject(expired) }, Date);
  await view.look(t.signal);
  assert.deepEqual(view.factsOf({ taskId: "0x1", index: 0 }), { isReachable: false });
  const health = Object.assign(new Health(Date), {
    isChainReadable: true,
    isTokenRefused: view.isTokenRefused,
  });
  assert.match(health.problems[0]?.hint ?? "", /token has expired.*kubeconfig/);
});
