import { lockHolder, signalProcess } from "@dekuper/protocol/host";
import { clusterLayout } from "../../../packages/kubernetes/src/layout.ts";
import { withoutFilter } from "../../../packages/kubernetes/test/integration/isolation.ts";
import { cluster } from "./embedded-cluster.ts";

/**
 * Takes the cluster's packet filter away for a while: pods reach each other, as in a cluster without a NetworkPolicy
 * controller. The supervisor, which would put it back with the next pod, stands still meanwhile.
 */
export async function withoutPacketFilter<T>(use: () => Promise<T>): Promise<T> {
  const { supervisorLock } = clusterLayout(cluster().stateDir);
  const supervisor = lockHolder(supervisorLock);
  if (supervisor === undefined) throw new Error("the cluster has no supervisor");
  signalProcess(supervisor.pid, "SIGSTOP");
  try {
    return await withoutFilter(cluster(), use);
  } finally {
    signalProcess(supervisor.pid, "SIGCONT");
  }
}
