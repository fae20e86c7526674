import { MAX_STATUS_ROWS, type OwnerStatus } from "@dekuper/protocol";
import { sanitizeText } from "../../base/log.ts";
import type { ClusterMachine } from "../../cluster/pools.ts";
import type { Health, HealthWarning } from "../../offers/availability/health.ts";
import type { SellableCapacity } from "../../offers/capacity.ts";
import { gpuHourlyPrice, type PriceList } from "../../offers/plan/prices.ts";
import type { LeaseStatus } from "../status.ts";

export type NodeReport = Omit<OwnerStatus, "nonce" | "rates" | "configuredRates">;

export interface NodeFacts {
  readonly health: Pick<Health, "summary" | "problems" | "configWarnings" | "gpuWarnings" | "drain">;
  readonly formerKeys: readonly HealthWarning[];
  /** The machine of each GPU that is in use outside Kubernetes. */
  readonly gpusInUse: readonly string[];
  /** The leases that hold machines. */
  readonly leases: readonly LeaseStatus[];
  /** Undefined if the cluster does not answer. */
  readonly cluster: Pick<SellableCapacity, "machines" | "free"> | undefined;
  readonly unfetched: OwnerStatus["unfetched"];
  readonly volumes: OwnerStatus["volumes"];
  readonly rates: PriceList;
}

const MAX_FINDING_LENGTH = 600;
const NO_MACHINES: HealthWarning = {
  words: "no machine is for sale",
  hint: "`kubectl get nodes` shows which are cordoned or not ready. Check the settings nodeSelector and tolerations too.",
};

/** Describes a node to its owner, from the same facts as `dekuper node status`. */
export function reportOf(facts: NodeFacts): NodeReport {
  const { health, formerKeys, gpusInUse, leases, cluster, rates } = facts;
  return {
    health: health.summary,
    problems: findingsOf([
      ...health.problems.filter(({ reason }) => reason !== "draining"),
      ...(cluster?.machines.length === 0 ? [NO_MACHINES] : []),
    ]),
    warnings: findingsOf([
      ...formerKeys,
      ...health.configWarnings,
      ...health.gpuWarnings,
      ...inUseWarningOf(gpusInUse),
    ]),
    drain: health.drain,
    unfetched: facts.unfetched,
    volumes: facts.volumes,
    machines: cluster?.machines
      .slice(0, MAX_STATUS_ROWS)
      .map((machine) => ({ ...machine, gpuHour: gpuHourlyPrice(machine, rates) })),
    gpus: cluster && gpuStatesOf(cluster, facts),
    leases: leases.slice(0, MAX_STATUS_ROWS).map(({ ratePerHour = "0", hiredAt = 0, ...lease }) => ({
      ...lease,
      ratePerHour: BigInt(ratePerHour),
      orderedAt: hiredAt,
    })),
  };
}

function inUseWarningOf(machines: readonly string[]): HealthWarning[] {
  if (machines.length === 0) return [];
  const words = `GPUs of ${new Intl.ListFormat("en").format(new Set(machines))} are in use outside Kubernetes`;
  return [
    { words, hint: "They are offered again once they are idle. `nvidia-smi` there shows the processes." },
  ];
}

function findingsOf(found: readonly HealthWarning[]): OwnerStatus["warnings"] {
  return found.slice(0, MAX_STATUS_ROWS).map(({ words, hint }) => ({
    cause: sanitizeText(words, MAX_FINDING_LENGTH),
    remedy: sanitizeText(hint, MAX_FINDING_LENGTH),
  }));
}

function gpuStatesOf(
  { machines, free }: NonNullable<NodeFacts["cluster"]>,
  { leases, gpusInUse, rates }: NodeFacts,
): OwnerStatus["gpus"] {
  const countOf = (some: readonly ClusterMachine[]): number =>
    some.reduce((sum, { gpus, count }) => sum + gpus * count, 0);
  const rented = leases.reduce((sum, { gpus }) => sum + gpus, 0);
  const withheld: Record<string, number> = {};
  const withhold = (reason: string, gpus: number): void => {
    if (gpus > 0) withheld[reason] = (withheld[reason] ?? 0) + gpus;
  };
  const unpriced = countOf(free.filter((machine) => gpuHourlyPrice(machine, rates) === 0n));
  withhold("in-use", gpusInUse.length);
  withhold("unpriced", unpriced);
  for (const machine of free) if (machine.withheld) withhold(machine.withheld.state, machine.withheld.gpus);
  return { total: countOf(machines), rented, free: countOf(free) - unpriced, withheld };
}
