import type { TaskSpec } from "@dekuper/protocol";

/** What releases 0.2.0 to 0.6.0 put into `needs`. Every node does all of it, and declines the names. */
const RETIRED_NEEDS: ReadonlySet<string> = new Set(
  `bucket cuda exclude hub-links hub-paths inherit keep lab-access large-checkpoints long-grace many-files on-restart
  previous-checkpoint private-files rdma restore roles shards shared-folders signal slurm split split-downloads torch
  torch-shards volumes`.split(/\s+/),
);

/** Prepares a stored spec for a new order. The record keeps the names, because its order's digest covers them. */
export function withoutRetiredNeeds({ needs = [], ...spec }: TaskSpec): TaskSpec {
  const rest = needs.filter((name) => !RETIRED_NEEDS.has(name));
  return rest.length === 0 ? spec : { ...spec, needs: rest };
}
