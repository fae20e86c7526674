/**
 * Nodes supply the `dekuper.torch` library to their pods, and this feature marks the current version. The version in
 * release 0.2.0 can neither synchronize with it nor read its checkpoints.
 */

import { importsDekuperTorch } from "@dekuper/project/command";
import type { Feature, TaskSpec } from "@dekuper/protocol";
import type { NodeLeaseRef, OrderedLease } from "../model/run.ts";

const CURRENT_TORCH_FEATURE: Feature = "torch-shards";
/** Matches usage that release 0.2.0 of the library does not support. */
const NEWER_API_USAGE = /\bfully_shard\b|\bfsdp\w*\s*=|\bModelParallelStrategy\b|\.epochs\(/;

/** Returns the `dekuper.torch` features that a task's scripts need. `isSpread` is true if it may run at several providers. */
export function requiredTorchFeatures(sources: readonly string[], isSpread: boolean): Feature[] {
  if (!sources.some(importsDekuperTorch)) return [];
  return isSpread || sources.some((source) => NEWER_API_USAGE.test(source))
    ? ["torch", CURRENT_TORCH_FEATURE]
    : ["torch"];
}

/** Restricts a spec to nodes whose `dekuper.torch` can read the checkpoints saved under these leases. */
export function withCompatibleTorch(
  spec: TaskSpec,
  leases: readonly (NodeLeaseRef & Pick<OrderedLease, "features">)[],
): TaskSpec {
  const { needs = [] } = spec;
  const isLacking = needs.includes("torch") && !needs.includes(CURRENT_TORCH_FEATURE);
  return isLacking && leases.some(({ features }) => features?.includes(CURRENT_TORCH_FEATURE))
    ? { ...spec, needs: [...needs, CURRENT_TORCH_FEATURE] }
    : spec;
}
