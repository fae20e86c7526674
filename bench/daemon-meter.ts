import { readFileSync, writeFileSync } from "node:fs";
import type { NetworkState } from "../devnet/market/src/state.ts";
import type { NodeStatus } from "../oracle/src/monitoring/status.ts";
import { numberIn } from "./report.ts";

/** The kernel's clock tick, milliseconds. */
const TICK_MS = 10;

/** Returns the processor time so far of the process with this folder in /proc. */
export function cpuMsOf(folder: string): number {
  const stat = readFileSync(`${folder}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
}

/** Reads what the daemon of a local market's first provider spends, from the kernel and from its metrics. */
export class DaemonMeter {
  readonly #proc: string;
  readonly #statusUrl: string;

  constructor(state: NetworkState) {
    const { providers, processes } = state.require();
    const [provider] = providers;
    const daemon = processes.find(({ name }) => name === `${provider?.name} daemon`);
    if (provider === undefined || daemon === undefined) throw new Error("The market has no daemon.");
    this.#proc = `/proc/${daemon.identity.pid}`;
    this.#statusUrl = provider.statusUrl;
  }

  /** Processor time of all its threads so far. */
  cpuMs(): number {
    return cpuMsOf(this.#proc);
  }

  /** The most resident memory since its start, or since `resetPeak`. */
  peakMiB(): number {
    return Math.round(numberIn(readFileSync(`${this.#proc}/status`, "utf8"), /^VmHWM:\s+(\d+)/m) / 1024);
  }

  resetPeak(): void {
    writeFileSync(`${this.#proc}/clear_refs`, "5");
  }

  /** Requests to the Kubernetes API so far. */
  async apiCalls(): Promise<number> {
    const metrics = await (await this.#get("/metrics")).text();
    const counts = metrics.matchAll(/^dekuper_cluster_requests_total\S* (\d+)$/gm);
    return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
  }

  async status(): Promise<NodeStatus> {
    return (await (await this.#get("/status")).json()) as NodeStatus;
  }

  /** On a busy machine, the daemon may close an idle connection just as it is used again. */
  #get(path: string): Promise<Response> {
    return fetch(this.#statusUrl + path, { headers: { connection: "close" } });
  }
}
