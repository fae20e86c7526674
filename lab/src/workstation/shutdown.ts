/** What happens to a workstation's runs when its unit stops. */
import type { Progress } from "@dekuper/kubernetes";
import {
  includesThisMachine,
  type NodeRuns,
  type OracleConfig,
  readHoldings,
  saveWithoutChain,
} from "@dekuper/node";
import { type Workstation, workingCluster } from "./cluster.ts";
import { type StopKind, whyStopping } from "./systemd.ts";
import { SAVE_TIMEOUT_MS } from "./unit.ts";

const CLUSTER_TIMEOUT_MS = 60_000;

export class Shutdown {
  readonly #workstation: Workstation;
  readonly #config: OracleConfig;
  readonly #onProgress: Progress;
  #kind: Promise<StopKind> | undefined;
  #saved: Promise<void> | undefined;

  constructor(workstation: Workstation, config: OracleConfig, onProgress: Progress) {
    this.#workstation = workstation;
    this.#config = config;
    this.#onProgress = onProgress;
  }

  /** Tells whether the next process will adopt the cluster, with its runs. */
  async keepsPods(): Promise<boolean> {
    return (await this.#whyStopping()) === "restart" && this.#hasRuns();
  }

  /** Lets the runs save if their pods are about to end. Only the first call acts. Without `runs`, no daemon may be running. */
  saveRuns(runs?: NodeRuns): Promise<void> {
    this.#saved ??= this.#save(runs).catch(({ message }: Error) =>
      this.#onProgress(`The runs could not save, and keep their last snapshots. ${message}`),
    );
    return this.#saved;
  }

  async #save(runs: NodeRuns | undefined): Promise<void> {
    if (!(runs?.exist() ?? this.#hasRuns())) return;
    const kind = await this.#whyStopping();
    if (kind === "restart") return this.#onProgress("The runs continue while the daemon restarts.");
    if (!(await this.#isClusterHere())) return;
    this.#onProgress("Waiting until the runs have saved.");
    const signal = AbortSignal.timeout(SAVE_TIMEOUT_MS);
    if (runs === undefined) await saveWithoutChain({ config: this.#config, signal });
    else await runs.saveForShutdown({ isReboot: kind === "reboot", signal });
    this.#onProgress(
      signal.aborted ? "The time is up, so some runs have only their last snapshot." : "The runs have saved.",
    );
  }

  async #isClusterHere(): Promise<boolean> {
    const { files, record } = this.#workstation;
    if (record.kubeconfig === undefined) return workingCluster(files) !== undefined;
    return includesThisMachine(record.kubeconfig, AbortSignal.timeout(CLUSTER_TIMEOUT_MS));
  }

  #hasRuns(): boolean {
    return readHoldings(this.#config.stateDir).runs.length > 0;
  }

  #whyStopping(): Promise<StopKind> {
    this.#kind ??= whyStopping(process.env);
    return this.#kind;
  }
}
