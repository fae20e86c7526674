/** A provider upgrades the daemon, and leaves `agentImage` as it was. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { clusterLayout } from "@dekuper/kubernetes";
import type { PodJson } from "../../oracle/src/cluster/api/kubernetes-api.ts";
import { containerStatusOf } from "../../oracle/src/cluster/workers/pods.ts";
import { cluster, see } from "../../oracle/test/integration/embedded-cluster.ts";
import { aLease, folderOf, logOf, openDriver, runToEnd, sh } from "../../oracle/test/integration/leases.ts";
import { importImage } from "../../packages/kubernetes/src/images/image-store.ts";
import type { ClusterSettings } from "../../packages/kubernetes/src/settings.ts";
import { whyMissing } from "./history.ts";
import { buildPodPrograms } from "./install.ts";
import { releases } from "./releases.ts";
import { versionOf } from "./version.ts";

const SAVE = `cd $CHECKPOINT_DIR; mkdir -p step-1 empty; yes | head -c 2000000 >step-1/model; echo 1 >run.sh
  chmod 750 run.sh; touch -t 202001020304 run.sh; ln run.sh hard; ln -s step-1 latest; ln -s /etc outside`;
const LOAD = "cd $CHECKPOINT_DIR; wc -c <latest/model; cat hard; stat -c '%a %Y' run.sh; ls -d empty";

const skips = await Promise.all(releases.map((release) => whyMissing(release)));

for (const [at, release] of releases.entries())
  it(`the checkout's pods run a command with the agent of ${release.version}, and each agent restores the other's save`, {
    skip: skips[at],
  }, async () => {
    const { agentImage } = await buildPodPrograms((await versionOf(release)).folder);
    const { clusterFile, containerdSocket } = clusterLayout(cluster().stateDir);
    const { binDir }: ClusterSettings = JSON.parse(readFileSync(clusterFile, "utf8"));
    await importImage(binDir, containerdSocket, agentImage);
    await using driver = await openDriver({ agentImage: agentImage.reference });
    await using lease = await aLease({ command: sh(`${SAVE}; echo hello`) });
    const { namespace, workers, end } = await runToEnd(driver, lease);
    assert.deepEqual([end?.exitCode, await logOf(driver, lease)], [0, "hello\n"]);
    const pod = await see<PodJson>(`/api/v1/namespaces/${namespace}/pods/${workers[0]?.podName}`);
    assert.ok(containerStatusOf(pod, "prepare")?.state?.running, "the first container sleeps");

    await using current = await openDriver();
    let saved = await folderOf(driver, lease, "checkpoint");
    for (const reader of [current, driver]) {
      const blank = await aLease({ command: sh(`${LOAD}; rm -r *; ${SAVE}`) });
      const { seed, spec } = lease.run;
      const run = {
        ...blank.run,
        seed,
        spec: { ...blank.run.spec, salt: spec.salt },
        checkpoint: [saved.snapshot.root],
      };
      await using next = { ...blank, run, parts: lease.parts, taskKey: lease.taskKey };
      await runToEnd(reader, next);
      assert.equal(await logOf(reader, next), "2000000\n1\n750 1577934240\nempty\n");
      saved = await folderOf(reader, next, "checkpoint");
    }
  });
