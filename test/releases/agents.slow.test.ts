/** A provider upgrades the daemon, and leaves `agentImage` as it was. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { clusterLayout } from "@dekuper/kubernetes";
import { importImage } from "../../devnet/kubernetes/src/images/image-store.ts";
import type { ClusterSettings } from "../../devnet/kubernetes/src/settings.ts";
import type { PodJson } from "../../oracle/src/cluster/api/kubernetes-api.ts";
import { containerStatusOf } from "../../oracle/src/cluster/workers/pods.ts";
import { cluster, see } from "../../oracle/test/integration/embedded-cluster.ts";
import { aLease, logOf, openDriver, runToEnd, sh } from "../../oracle/test/integration/leases.ts";
import { whyMissing } from "./history.ts";
import { buildPodPrograms } from "./install.ts";
import { releases } from "./releases.ts";
import { versionOf } from "./version.ts";

const skips = await Promise.all(releases.map((release) => whyMissing(release)));

for (const [at, release] of releases.entries())
  it(`the checkout's pods run a command with the agent of ${release.version}`, {
    skip: skips[at],
  }, async () => {
    const { agentImage } = await buildPodPrograms((await versionOf(release)).folder);
    const { clusterFile, containerdSocket } = clusterLayout(cluster().stateDir);
    const { binDir }: ClusterSettings = JSON.parse(readFileSync(clusterFile, "utf8"));
    await importImage(binDir, containerdSocket, agentImage);
    await using driver = await openDriver({ agentImage: agentImage.reference });
    await using lease = await aLease({ command: sh("echo hello") });
    const { namespace, workers, end } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, await logOf(driver, lease)], [0, "hello\n"]);
    const pod = await see<PodJson>(`/api/v1/namespaces/${namespace}/pods/${workers[0]?.podName}`);
    assert.ok(containerStatusOf(pod, "prepare")?.state?.running, "the first container sleeps");
  });
