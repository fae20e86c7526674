import { lockHolder } from "../../protocol/src/node/host/index.ts";
import { type ClusterLayout, clusterLayout } from "./layout.ts";
import { cgroupProcesses } from "./machine/cgroups.ts";
import { isBusy, Patience } from "./machine/patience.ts";
import {
  type ClusterPhase,
  type ClusterSettings,
  type ComponentStatus,
  readJson,
  type SupervisorStatus,
} from "./settings.ts";
import { clusterProcesses } from "./sweep.ts";

export interface ClusterStatus {
  /** `none`: nothing was ever started here. `abandoned`: the supervisor died and left its parts running. */
  phase: ClusterPhase | "none" | "abandoned";
  name: string | undefined;
  kubeconfigPath: string;
  /** By digest. */
  images: string[];
  supervisorPid: number | undefined;
  components: ComponentStatus[];
  error: SupervisorStatus["error"] | undefined;
}

/** Returns the status of a state folder's cluster without asking the cluster itself. */
export async function clusterStatus(stateDir: string): Promise<ClusterStatus> {
  const layout = clusterLayout(stateDir);
  const status = readJson<SupervisorStatus>(layout.statusFile);
  const supervisor = lockHolder(layout.supervisorLock);
  const processes = clusterProcesses(layout);
  const settings = readJson<ClusterSettings>(layout.clusterFile);
  return {
    phase: phaseOf(status, supervisor !== undefined, processes.length > 0),
    name: settings?.name,
    kubeconfigPath: layout.kubeconfig,
    images: settings?.images.map(({ reference }) => reference) ?? [],
    supervisorPid: supervisor?.pid,
    components: status?.components ?? [],
    error: status?.error,
  };
}

/** Starts a time limit that counts only while all of the cluster's processes sleep, other than the caller. */
export const patienceWith = ({ cgroup }: ClusterLayout, idleLimitMs: number): Patience =>
  new Patience(idleLimitMs, () => cgroupProcesses(cgroup).some((pid) => pid !== process.pid && isBusy(pid)));

/** Derives the status from three facts. */
export function phaseOf(
  status: Pick<SupervisorStatus, "phase"> | undefined,
  hasSupervisor: boolean,
  hasProcesses: boolean,
): ClusterStatus["phase"] {
  if (hasSupervisor) return status?.phase ?? "starting";
  if (hasProcesses) return "abandoned";
  if (!status) return "none";
  return status.phase === "failed" ? "failed" : "stopped";
}
