import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { PodJson } from "../../src/cluster/api/kubernetes-api.ts";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { hasFailedToStart } from "../../src/cluster/workers/pods.ts";
import { cluster, see } from "./embedded-cluster.ts";
import { aLease, dismiss, logOf, openDriver, runToEnd, sh, soon, until } from "./leases.ts";
import { openRegistry, type TestRegistry } from "./registry.ts";
import { describeBeside } from "./side-by-side.ts";

const driver = await openDriver();

describeBeside("a private image", {}, () => {
  let registry: TestRegistry;
  before(async () => {
    registry = await openRegistry(cluster().stateDir);
  });
  after(() => registry?.close());

  it("keeps its pod waiting, and is named as the cause, if it is the agent's and the machine has no login", async () => {
    // The other test brings the registry's own image to the machine.
    await using own = await openDriver({
      agentImage: registry.image.replace(/@.*/, `@sha256:${"ab".repeat(32)}`),
    });
    await using lease = await aLease();
    await own.prepare(lease, soon());
    const isRefused = (reason = "") => ["ErrImagePull", "ImagePullBackOff"].includes(reason);
    const { workers } = await until(own, lease, "its image is refused", (seen) => isRefused(seen?.reason));
    const pod = await see<PodJson>(`/api/v1/namespaces/${namespaceOf(lease)}/pods/${workers[0]?.podName}`);
    assert.deepEqual([workers[0]?.state, pod.metadata?.deletionTimestamp], ["pending", undefined]);
    assert.ok(hasFailedToStart(pod), "the kubelet has started the helper all the same");
  });

  it("is pulled with its consumer's login, and no other consumer can use the machine's copy", async () => {
    const { image, login } = registry;
    const lease = await aLease({ image, login, command: sh('echo "private: $PRIVATE"') });
    await runToEnd(driver, lease);
    assert.equal(await logOf(driver, lease), "private: yes\n");
    await dismiss(lease);

    const stranger = await aLease({ image, login: { ...login, password: "a guess" } });
    await driver.prepare(stranger, soon());
    const { message } = await until(
      driver,
      stranger,
      "its image is refused",
      (seen) => seen?.reason === "ErrImagePull" || seen?.reason === "ImagePullBackOff",
    );
    assert.match(message ?? "", /private|authorization|401/i);
    await dismiss(stranger);
  });
});
