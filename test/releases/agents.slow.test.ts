/** Saves that the agent of each release has sealed in a real pod. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout } from "@dekuper/kubernetes";
import type { createKubernetesDriver } from "../../oracle/src/cluster/kubernetes-driver.ts";
import { cluster } from "../../oracle/test/integration/embedded-cluster.ts";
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

/** The checkout's driver talks to no agent of another protocol number. That of 0.6.0 talks to all before it. */
async function driverOfProtocol2(): Promise<typeof createKubernetesDriver> {
  const { folder } = await versionOf(releases.find(({ version }) => version === "0.6.0") ?? assert.fail());
  return (await import(join(folder, "oracle/src/cluster/kubernetes-driver.ts"))).createKubernetesDriver;
}

const skips = await Promise.all(releases.map((release) => whyMissing(release)));

for (const [at, release] of releases.entries())
  it(`the checkout's agent restores a save of the agent of ${release.version}`, {
    skip: skips[at],
  }, async () => {
    const { agentImage } = await buildPodPrograms((await versionOf(release)).folder);
    const { clusterFile, containerdSocket } = clusterLayout(cluster().stateDir);
    const { binDir }: ClusterSettings = JSON.parse(readFileSync(clusterFile, "utf8"));
    await importImage(binDir, containerdSocket, agentImage);
    await using driver = await openDriver({ agentImage: agentImage.reference }, await driverOfProtocol2());
    await using lease = await aLease({ command: sh(SAVE) });
    assert.equal((await runToEnd(driver, lease)).end?.exitCode, 0);
    const saved = await folderOf(driver, lease, "checkpoint");

    await using current = await openDriver();
    const blank = await aLease({ command: sh(LOAD) });
    const { seed, spec } = lease.run;
    const run = {
      ...blank.run,
      seed,
      spec: { ...blank.run.spec, salt: spec.salt },
      checkpoint: [saved.snapshot.root],
    };
    await using next = { ...blank, run, parts: lease.parts, taskKey: lease.taskKey };
    await runToEnd(current, next);
    assert.equal(await logOf(current, next), "2000000\n1\n750 1577934240\nempty\n");
  });
