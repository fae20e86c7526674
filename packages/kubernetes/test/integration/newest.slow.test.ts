import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { pathToFileURL } from "node:url";
import { whyMissing } from "../../../../test/releases/history.ts";
import { installRelease } from "../../../../test/releases/install.ts";
import { firstRelease } from "../../../../test/releases/releases.ts";
import { printProgress, type RunningCluster, startCluster, stopCluster } from "../../src/index.ts";
import {
  apply,
  cacheDir,
  execute,
  getJson,
  kubectl,
  namespaceObjects,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import { makeTestFolder } from "./test-folder.ts";

const folder = makeTestFolder();
const stateDir = join(folder, "cluster");
const options = {
  name: "newest",
  stateDir,
  cacheDir,
  images: ["busybox"] as const,
  onProgress: printProgress(),
};
after(() => rmSync(folder, { recursive: true, force: true }));

async function versionOf(cluster: RunningCluster): Promise<string> {
  return JSON.parse(await kubectl(cluster, ["get", "--raw", "/version"])).gitVersion;
}

async function runPod(cluster: RunningCluster, namespace: string): Promise<void> {
  const pod = podObject({ namespace, name: "one", script: "exec sleep 3600" });
  await apply(cluster, ...namespaceObjects(namespace), pod);
  await waitForPods(cluster, namespace);
  assert.match(await execute(cluster, namespace, "one", "cat /proc/self/uid_map"), /^ *0 +[1-9]\d+ +65536/);
}

const skip = await whyMissing(firstRelease);

describe("the newest Kubernetes", () => {
  it("is built from source even where conda is, and runs a pod", async (t) => {
    t.after(() => stopCluster(stateDir, { remove: true }));
    const cluster = await startCluster({ ...options, distribution: "source" });
    assert.match(await versionOf(cluster), /^v1\.37\./);
    await runPod(cluster, "work");
  });

  it("stays in a cluster that release 0.1.0 made, with its objects", { skip }, async (t) => {
    t.after(() => stopCluster(stateDir, { remove: true }));
    const entry = pathToFileURL(join(await installRelease(firstRelease), "kubernetes/src/index.ts"));
    const released: { startCluster: typeof startCluster } = await import(entry.href);
    await runPod(await released.startCluster(options), "before");
    await stopCluster(stateDir);
    const cluster = await startCluster(options);
    assert.match(await versionOf(cluster), /^v1\.37\./);
    await getJson(cluster, "pod", "-n", "before", "one");
    await runPod(cluster, "after");
    // The old pod's network was made with a plugin that the checkout lacks.
    await kubectl(cluster, ["delete", "pod", "-n", "before", "one", "--timeout=180s"]);
  });
});
