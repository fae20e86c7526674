/** Nodes supply `dekuper.torch` to their pods. That of release 0.2.0 neither syncs with today's nor reads its checkpoints. */
import type { Feature, TaskSpec } from "@dekuper/protocol";
import type { LeaseAt, OrderedLease } from "../model/run.ts";
import { importsDekuperTorch } from "./command/sources.ts";

const TODAYS: Feature = "torch-shards";
/** What the earlier library refuses or lacks. */
const NEWER_USE = /\bfully_shard\b|\bfsdp\w*\s*=|\bModelParallelStrategy\b|\.epochs\(/;

/** Returns the features that a task's scripts need of `dekuper.torch`. `isSpread`: it may run at several providers. */
export function torchNeeds(sources: readonly string[], isSpread: boolean): Feature[] {
  if (!sources.some(importsDekuperTorch)) return [];
  return isSpread || sources.some((source) => NEWER_USE.test(source)) ? ["torch", TODAYS] : ["torch"];
}

/** Returns a spec that only nodes accept which can read what `dekuper.torch` has saved under these leases. */
export function withTorchOf(
  spec: TaskSpec,
  leases: readonly (LeaseAt & Pick<OrderedLease, "features">)[],
): TaskSpec {
  const { needs = [] } = spec;
  const isLacking = needs.includes("torch") && !needs.includes(TODAYS);
  return isLacking && leases.some(({ features }) => features?.includes(TODAYS))
    ? { ...spec, needs: [...needs, TODAYS] }
    : spec;
}
