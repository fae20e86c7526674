import type { Network, TaskSpec } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { deployment, spec } from "../../protocol/test/builders.ts";
import type { OrderedLease, Run } from "../src/model/run.ts";

/** Returns a different address for each number. */
export function address(index: number): Address {
  return `0x${index.toString(16).padStart(40, "0")}`;
}

export const busybox = `localhost/dekuper/busybox@sha256:${"ab".repeat(32)}`;

/** A network without contracts. */
export function aNetwork(change: Partial<Network> = {}): Network {
  return {
    name: "test",
    local: true,
    rpcUrls: ["http://127.0.0.1:1"],
    deployment,
    images: { busybox },
    ...change,
  };
}

/** One GPU for an hour. */
export function aSpec(change: Partial<TaskSpec> = {}): TaskSpec {
  return { ...spec, image: busybox, workers: 1, duration: 3_600, inputBytes: 0, ...change };
}

/** A run of `aSpec` at one provider. */
export function aRun(change: Partial<OrderedLease> = {}): Run {
  const taskId: Hex = `0x${"12".repeat(32)}`;
  const lease: OrderedLease = {
    taskId,
    index: 0,
    node: address(1),
    provider: "gpu.farm",
    workers: 1,
    duration: 60,
    sealedSpec: taskId,
    ratePerHour: 1n << 80n,
    orderBefore: 5,
    ...change,
  };
  return {
    taskId,
    leases: [lease],
    orders: [taskId],
    consumer: address(2),
    order: { specDigest: taskId, label: taskId, duration: 60, prepaid: 60 },
    spec: aSpec(),
  };
}
