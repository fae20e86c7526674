/**
 * The groups of services that the daemon's startup steps pass to each other. Each step in this folder takes the groups
 * built before it as arguments, and registers its background work and cleanup with the shared `Lifetime`.
 */

import type { Network } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Clock } from "../base/clock.ts";
import type { Lifetime } from "../base/lifetime.ts";
import type { OracleLog } from "../base/log.ts";
import type { Metrics } from "../base/metrics.ts";
import type { LabRoster } from "../chain/lab-roster.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { TransactionQueue } from "../chain/transactions.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { SharedFolders } from "../cluster/shared-folders.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { ClusterView } from "../leases/cluster-view.ts";
import type { CopySpeedWatch } from "../monitoring/copy-speed-watch.ts";
import type { FormerKeyWatch } from "../monitoring/former-key-watch.ts";
import type { SelfTest } from "../monitoring/self-test.ts";
import type { GasWatch } from "../offers/availability/gas-watch.ts";
import type { Health } from "../offers/availability/health.ts";
import type { GpuHolds } from "../offers/gpu-holds.ts";
import type { NodeDirectory } from "../peers/directory.ts";
import type { Ledger } from "../storage/sales/ledger.ts";
import type { DaemonState } from "./state.ts";

/** Services shared by all components of the daemon. */
export interface DaemonContext {
  /** `config` is fixed at startup. `settings()` also has the latest values of the reloadable `RELOADABLE_SETTINGS`. */
  readonly config: OracleConfig;
  readonly settings: () => OracleConfig;
  readonly ledger: Ledger;
  readonly network: Network;
  readonly node: Address;
  readonly state: DaemonState;
  readonly life: Lifetime;
  readonly clock: Clock;
  readonly log: OracleLog;
  readonly metrics: Metrics;
  readonly health: Health;
  readonly sharedFolders: SharedFolders;
  /** Shuts the daemon down with an error. */
  readonly fail: (error: unknown) => void;
  /** Called after each step is written to the state database. Tests use it to stop the daemon at that point. */
  readonly onStep: ((step: string) => void) | undefined;
}

export interface ChainServices {
  readonly reader: ChainReader;
  /** The revision of the contracts. */
  readonly revision: number;
  readonly queue: TransactionQueue;
  readonly gas: GasWatch;
  /** The other nodes of the market. */
  readonly directory: NodeDirectory;
  /** Undefined unless the market is a lab. */
  readonly roster: LabRoster | undefined;
}

export interface ClusterServices {
  readonly driver: ClusterDriver;
  readonly view: ClusterView;
  readonly gpuHolds: GpuHolds;
  /** Undefined if the self-test is disabled. */
  readonly selfTest: SelfTest | undefined;
  /** Undefined if the node does not measure its copies. */
  readonly copySpeed: CopySpeedWatch | undefined;
  /** Undefined if the cluster is not Kubernetes. */
  readonly formerKeys: FormerKeyWatch | undefined;
}
