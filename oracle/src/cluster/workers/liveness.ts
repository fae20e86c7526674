/**
 * Detects lost workers. Silence on an agent's connection is weak evidence, because it runs through the API server and the
 * kubelet. So the daemon also probes the pod's IP address, and asks other workers to do the same. A worker is given up
 * quickly if those probes fail, and later if they are inconclusive.
 */

import type { AgentConnections } from "../agents/agents.ts";
import type { AgentReachability } from "../agents/direct-route.ts";
import type { PodJson } from "../api/kubernetes-api.ts";
import type { Worker } from "./active-ranks.ts";

/** A worker is lost if neither the daemon nor another worker has reached it for this long, in milliseconds. */
export const UNREACHABLE_WORKER_TIMEOUT_MS = 10_000;
/** How long before a silent worker counts as lost if its machine is busy, or if the only route to it is the kubelet, which may just be restarting. */
export const SILENT_WORKER_TIMEOUT_MS = 40_000;
/** How long before a live worker counts as lost if its connection stays broken, since the daemon would never see it finish. */
export const DISCONNECTED_WORKER_TIMEOUT_MS = 5 * 60_000;
const PEER_PROBE_TIMEOUT_MS = 3_000;
/** The maximum number of other workers that are asked to probe a silent one. */
const MAX_PEER_PROBES = 3;

/** Records when each worker was last reached. */
export class WorkerLivenessMonitor {
  private readonly agents: Pick<AgentConnections, "linkTo">;
  private readonly now: () => number;
  /** For each pod UID, when the pod last answered a probe, and the time from which its silence is measured. */
  private readonly pods = new Map<string, { reachedAt: number; readonly since: number }>();

  /** `now` gives milliseconds, as `performance.now()` does. */
  constructor(agents: Pick<AgentConnections, "linkTo">, now: () => number) {
    this.agents = agents;
    this.now = now;
  }

  /**
   * Returns the lost pods of a lease. Call it about once a second. While the API server does not answer, no
   * worker can be reached, so that time does not count.
   */
  async lost(workers: readonly Worker[], isClusterReachable: boolean): Promise<PodJson[]> {
    const answers = await Promise.all(
      workers.map(async (worker) =>
        (await this.isLost(worker, workers, isClusterReachable)) ? [worker.pod] : [],
      ),
    );
    return answers.flat().filter((pod) => pod !== undefined);
  }

  /** Forgets the pods that are gone. */
  keep(podUids: ReadonlySet<string>): void {
    for (const uid of this.pods.keys()) if (!podUids.has(uid)) this.pods.delete(uid);
  }

  private async isLost(
    worker: Worker,
    workers: readonly Worker[],
    isClusterReachable: boolean,
  ): Promise<boolean> {
    const uid = worker.pod?.metadata?.uid ?? "";
    const link = this.agents.linkTo(uid);
    if (link === undefined) return false;
    const pod = this.pods.get(uid);
    if (pod === undefined || !isClusterReachable) {
      this.pods.set(uid, { reachedAt: this.now(), since: this.now() });
      return false;
    }
    const silence = (since: number) => this.now() - Math.max(link.heardAt, since);
    if (silence(pod.since) >= DISCONNECTED_WORKER_TIMEOUT_MS) return true;
    if (silence(pod.reachedAt) < UNREACHABLE_WORKER_TIMEOUT_MS / 2) return false;
    const answers = await Promise.all([link.direct?.reach(), ...this.askOthers(worker, workers)]);
    if (answers.includes("reached")) pod.reachedAt = this.now();
    // Other workers cannot tell an overloaded machine from a lost one.
    const isUnreachable = answers.includes("not reached") && !answers.includes("busy");
    return (
      silence(pod.reachedAt) >= (isUnreachable ? UNREACHABLE_WORKER_TIMEOUT_MS : SILENT_WORKER_TIMEOUT_MS)
    );
  }

  /** Asks other workers whether they reach this one. */
  private askOthers({ rank, pod }: Worker, workers: readonly Worker[]): Promise<AgentReachability>[] {
    const address = pod?.status?.podIP;
    if (address === undefined) return [];
    const others = workers.flatMap((other) => {
      const link = this.agents.linkTo(other.pod?.metadata?.uid ?? "");
      return other.rank !== rank && link?.isConnected ? [link] : [];
    });
    return others.slice(0, MAX_PEER_PROBES).map((link) =>
      link
        .ask({ method: "GET", path: `/peer?address=${address}` }, AbortSignal.timeout(PEER_PROBE_TIMEOUT_MS))
        .then((answer) => ((answer as { reached: boolean }).reached ? "reached" : "not reached"))
        .catch(() => "unknown"),
    );
  }
}
