/**
 * Measures how fast a checkpoint gets from a pod to the node's disk. It takes the way of every snapshot: the pod's agent
 * reads, hashes and encrypts a file, and the store verifies, writes and syncs the chunks.
 */

import { DekuperError, formatBytes, formatSeconds } from "@dekuper/protocol";
import { PROBE_OPERATOR_ADDRESS } from "../../cluster/abilities.ts";
import { AGENT_PATH } from "../../cluster/agents/environment.ts";
import { createKubernetesDriver } from "../../cluster/kubernetes-driver.ts";
import { helmOwnerReferences } from "../../cluster/settings-secret.ts";
import type { BlobStore } from "../../storage/chunks/blob-store.ts";
import { TEMPORARY_PIN_PREFIX } from "../../storage/chunks/pins.ts";
import { type DoctorOptions, withCluster } from "./doctor.ts";
import { LeaseProbe, TEST_POD_CPU_SHARE } from "./lease-probe.ts";
import { deleteStaleProbeNamespaces } from "./leftovers.ts";
import { type DoctorCheck, passed, warned } from "./report.ts";

const SAMPLE_MIB = 256;
const SAMPLE_BYTES = SAMPLE_MIB * 2 ** 20;
/** A slower copy is interrupted, and counts with what has arrived. */
const MAX_COPY_MS = 30_000;
/** An agent encrypts on all vCPUs of its pod. This many usually come with one GPU. */
const MAX_VCPUS = 8;
const CLEANUP_TIMEOUT_MS = 60_000;
const STALE_AFTER_SECONDS = 600;
const PIN_PREFIX = `${TEMPORARY_PIN_PREFIX}copy-speed/`;

/** Returns the speed in bytes per second. Deletes its pod and its chunks, and those that a killed daemon has left. */
export function measureCopySpeed(options: DoctorOptions, blobs: BlobStore): Promise<number> {
  return withCluster(options, async (api, signal) => {
    const node = PROBE_OPERATOR_ADDRESS;
    const dropChunks = async (): Promise<void> => blobs.drop(await blobs.pins(PIN_PREFIX));
    await using stack = new AsyncDisposableStack();
    await dropChunks();
    stack.defer(dropChunks);
    await deleteStaleProbeNamespaces(api, { node, olderThanSeconds: STALE_AFTER_SECONDS }, signal);
    await blobs.requireDisk(SAMPLE_BYTES, SAMPLE_BYTES);
    const driver = createKubernetesDriver({
      ...options,
      node,
      owners: await helmOwnerReferences(api, options.settingsSecret, signal),
      cpuRequestShare: TEST_POD_CPU_SHARE,
      holdsEvicted: false,
      policyGate: "off",
      userNamespaces: false,
    });
    stack.defer(() => driver.stop());
    await driver.start(signal);
    const { machines } = await driver.capacity(signal);
    const vCpus = Math.min(MAX_VCPUS, Math.max(1, ...machines.map((machine) => machine.vCpus)));
    const lease = new LeaseProbe(driver, {
      image: options.agentImage,
      program: { command: [AGENT_PATH, "noise", `${SAMPLE_BYTES}`], memoryMiB: 256, pullSeconds: 0 },
      size: { vCpus, storageMiB: 2 * SAMPLE_MIB },
      startSeconds: options.startSeconds ?? 60,
      newTimeLimit: options.newTimeLimit,
    });
    stack.defer(() => lease.remove(AbortSignal.timeout(CLEANUP_TIMEOUT_MS)));
    const exitCode = await lease.runToEnd(signal);
    if (exitCode !== 0)
      throw new DekuperError(
        "CLUSTER_REFUSED",
        `The test pod saved no checkpoint: it exited with ${exitCode}.`,
        {
          hint: "Set agentImage to the agent of this release.",
        },
      );
    return await timeCopy(lease, blobs, signal);
  });
}

async function timeCopy(lease: LeaseProbe, blobs: BlobStore, signal: AbortSignal): Promise<number> {
  const arriving = `${PIN_PREFIX}arriving`;
  const store = blobs.forPods({ arriving, trees: PIN_PREFIX, onMoved: () => undefined });
  const [began, timeout] = [performance.now(), AbortSignal.timeout(MAX_COPY_MS)];
  await lease
    .copyCheckpoint(store, 2 * SAMPLE_BYTES, AbortSignal.any([signal, timeout]))
    .catch((error: unknown) => {
      if (!timeout.aborted) throw error;
    });
  await blobs.sync(PIN_PREFIX);
  const seconds = (performance.now() - began) / 1000;
  const bytes = await blobs.bytesOf([PIN_PREFIX]);
  if (bytes === 0)
    throw new DekuperError("OUTPUT_UNREADABLE", "No chunk of the test pod's checkpoint arrived.");
  return Math.ceil(bytes / seconds);
}

/** What the daemon's test has found: a speed in bytes per second, or else why there is none. */
export interface CopySpeedFinding {
  readonly bytesPerSecond?: number | undefined;
  readonly problem?: string | undefined;
}

export function copySpeedCheckOf({ bytesPerSecond, problem }: CopySpeedFinding): DoctorCheck {
  const check = "copy speed";
  if (bytesPerSecond !== undefined) {
    const time = formatSeconds((100 * 2 ** 30) / bytesPerSecond);
    return passed(check, `${formatBytes(bytesPerSecond)}/s from a pod to the store: ${time} for 100 GiB`);
  }
  return problem === undefined
    ? passed(check, "Not measured yet")
    : warned(check, `Not measured: ${problem}`, "Plans show no price for copies until it is.");
}
