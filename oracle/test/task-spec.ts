import type { Machine, Resources, TaskGroup, TaskSpec } from "@dekuper/protocol";
import { spec } from "../../packages/protocol/test/builders.ts";

/** A valid spec for a small pod without GPUs; a test names what matters to it. */
export function aTaskSpec(
  change: Partial<TaskSpec> = {},
  resources: Partial<TaskSpec["resources"]> = {},
): TaskSpec {
  return {
    ...spec,
    salt: `0x${"5a".repeat(32)}`,
    env: {},
    resources: { ...spec.resources, gpus: 0, ...resources },
    workers: 1,
    inputBytes: 0,
    ...change,
  };
}

/** What a tiny worker needs. */
export const tiny = (gpus: number, vCpus = 1): Resources =>
  aTaskSpec({}, { gpus, vCpus, memoryMiB: 16, storageMiB: 1 }).resources;

export const aMachine = (gpus = 8, count = 1): Machine => ({
  gpus,
  gpuModel: gpus === 0 ? "" : "H100",
  vCpus: 64,
  memoryMiB: 4_096,
  storageMiB: 4_096,
  count,
});

/** A trainer with two workers, and two replicas of `role` with one each. */
export const aGroup = (seat: number, role = "rollout"): TaskGroup => ({
  id: `0x${"96".repeat(32)}`,
  seat,
  seats: [
    { name: "trainer", role: "trainer", workers: 2 },
    { name: `${role}-0`, role, workers: 1 },
    { name: `${role}-1`, role, workers: 1 },
  ],
});
