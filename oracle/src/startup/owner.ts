import { setTimeout as sleep } from "node:timers/promises";
import { OwnerService } from "../monitoring/console/owner-service.ts";
import { type NodeReport, reportOf } from "../monitoring/console/report.ts";
import { OwnerVerifier } from "../monitoring/console/verifier.ts";
import { holdsMachines, leaseStatusOf } from "../monitoring/status.ts";
import type { ConfigWatcher } from "../offers/config-watcher.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";
import type { MarketServices } from "./market.ts";

/** The owner needs the status most when the cluster hangs, so it is sent without the machines after this long. */
const CLUSTER_TIMEOUT_MS = 5_000;

/** Creates the service behind the owner's console. */
export function createOwnerService(
  base: DaemonContext,
  { reader }: ChainServices,
  { formerKeys, gpuHolds }: ClusterServices,
  { capacity }: MarketServices,
  watcher: ConfigWatcher,
): OwnerService {
  const { network, state, health, life } = base;
  const shared = { ...base, deployment: network.deployment, reader, configuredOwner: watcher.current.owner };
  const report = async (): Promise<NodeReport> =>
    reportOf({
      cluster: await Promise.race([
        capacity.read(life.signal).catch(() => undefined),
        sleep(CLUSTER_TIMEOUT_MS, undefined, { ref: false }),
      ]),
      health,
      formerKeys: formerKeys?.found ?? [],
      gpusInUse: gpuHolds.inUse(),
      leases: state.leases.live().filter(holdsMachines).map(leaseStatusOf),
      unfetched: state.leases.unfetchedResults(),
      volumes: state.volumes.savedNamed(),
      rates: watcher.current.rates,
    });
  return new OwnerService({ ...shared, verifier: new OwnerVerifier(shared), watcher, report });
}
