import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { pathToFileURL } from "node:url";
import { whyMissing } from "../../../../test/releases/history.ts";
import { installRelease } from "../../../../test/releases/install.ts";
import { releases } from "../../../../test/releases/releases.ts";
import { startCluster, stopCluster } from "../../src/index.ts";
import {
  apply,
  cacheDir,
  execute,
  kubectl,
  namespaceObjects,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import { makeTestFolder } from "./test-folder.ts";

const release = releases.find(({ version }) => version === "0.4.0") ?? assert.fail();
const skip = await whyMissing(release);

it("a cluster of release 0.4.0, whose containerd is newer than Debian's, continues with its data", {
  skip,
}, async (t) => {
  const folder = makeTestFolder();
  const options = {
    name: "upgraded",
    stateDir: join(folder, "cluster"),
    cacheDir,
    images: ["busybox"] as const,
  };
  t.after(async () => {
    await stopCluster(options.stateDir, { remove: true });
    rmSync(folder, { recursive: true, force: true });
  });
  const entry = pathToFileURL(join(await installRelease(release), "devnet/kubernetes/src/index.ts"));
  const released: { startCluster: typeof startCluster } = await import(entry.href);
  const startWithPod = async (start: typeof startCluster, namespace: string) => {
    const cluster = await start(options);
    await apply(
      cluster,
      ...namespaceObjects(namespace),
      podObject({ namespace, name: "one", script: "exec sleep 3600" }),
    );
    await waitForPods(cluster, namespace);
    assert.match(await execute(cluster, namespace, "one", "cat /proc/self/uid_map"), /^ *0 +[1-9]\d+ +65536/);
    return cluster;
  };
  await startWithPod(released.startCluster, "before");
  await stopCluster(options.stateDir);
  const cluster = await startWithPod(startCluster, "after");
  await kubectl(cluster, ["delete", "pod", "-n", "before", "one", "--timeout=180s"]);
});
