import assert from "node:assert/strict";
import { join } from "node:path";
import { createKubernetesDriver } from "../../oracle/src/cluster/kubernetes-driver.ts";
import { anOrder, node } from "../../oracle/test/cluster/builders.ts";
import { kubectl } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { LOGIN } from "../../packages/kubernetes/test/internet/docker-registry.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { ImagesFile } from "../../scripts/images/images-file.ts";
import { until } from "../kit/until.ts";
import type { Campus } from "./campuses.ts";

const MISSING = `@sha256:${"ab".repeat(32)}`;
/** The registry tells only those who have logged in that an image is missing. */
const DENIED = /no basic auth credentials|401 Unauthorized/;

/** Checks that the kubelet uses a node's login in a lease's namespace for the agent, and for no image of a task. */
export async function assertLoginOpensOnlyAgent(
  { cluster }: Campus,
  images: ImagesFile,
  signal: AbortSignal,
): Promise<void> {
  const registry = images.agent.replace(/\/agent@.*/, "");
  const auths = { [registry.replace(/\/.*/, "")]: { auth: btoa(`${LOGIN.username}:${LOGIN.password}`) } };
  const pullSecretFile = join(scratchFolder({ "login.json": JSON.stringify({ auths }) }), "login.json");
  const options = { kubeconfig: cluster.kubeconfigPath, node, cpuRequestShare: 0.05, pullSecretFile };
  const cases = [
    [`${registry}/agent${MISSING}`, `localhost/task${MISSING}`, /: not found/],
    [images.agent, `${registry}/node${MISSING}`, DENIED],
    [images.agent, `${registry}/agent-secret${MISSING}`, DENIED],
    [images.agent, `${registry}/agent${MISSING}`, DENIED],
  ] as const;
  for (const [index, [agentImage, image, answer]] of cases.entries()) {
    const driver = createKubernetesDriver({ ...options, agentImage });
    const order = anOrder({ vCpus: 1, memoryMiB: 64, storageMiB: 16, isolation: "container" });
    const lease = { ...order, index, envelope: { ...order.envelope, image } };
    await driver.prepare(lease, signal);
    const pods = ["get", "pods", "-A", "-l", `dekuper.io/node=${node},dekuper.io/index=${index}`];
    const failure = async (): Promise<string> => {
      const messages = await kubectl(cluster, [...pods, "-o", "jsonpath={..waiting.message}"]);
      return /failed to/.test(messages) ? messages : "";
    };
    assert.match(await until("the registry's answer", failure, { intervalMs: 1_000 }), answer);
    await driver.release(lease, signal);
  }
}
