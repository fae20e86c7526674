import type { Deployment } from "@dekuper/protocol";
import type { PrivateKeyAccount } from "viem/accounts";
import type { Clock } from "../base/clock.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { TransactionQueue } from "../chain/transactions.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import type { Downloads } from "../storage/downloads/downloads.ts";
import type { LeaseJournal } from "../storage/journal/leases.ts";
import type { GpuGuests } from "./gpu-guests.ts";
import type { LeaseVolumes } from "./lease-volumes.ts";
import type { LogCapture } from "./log-capture.ts";
import type { MachineHolds } from "./machine-holds.ts";
import type { CopyProgress } from "./progress/copy-progress.ts";
import type { SnapshotScheduler } from "./snapshots.ts";
import type { TaskDataStore } from "./task-data.ts";
import type { WasteWatch } from "./waste/waste-watch.ts";

export interface LeaseActionDeps {
  readonly deployment: Deployment;
  readonly account: PrivateKeyAccount;
  readonly reader: Pick<ChainReader, "now">;
  readonly clock: Clock;
  readonly queue: Pick<TransactionQueue, "send">;
  readonly driver: ClusterDriver;
  readonly journal: LeaseJournal;
  readonly blobs: BlobStore;
  readonly holds: Pick<MachineHolds, "isWanted" | "announceResult" | "forget">;
  readonly guests: Pick<GpuGuests, "mayStart" | "displaceHost" | "judgeEnd">;
  readonly logs: LogCapture;
  readonly taskData: TaskDataStore;
  readonly downloads: Pick<Downloads, "of" | "placed">;
  readonly snapshots: SnapshotScheduler;
  readonly progress: Pick<CopyProgress, "note">;
  readonly volumes: LeaseVolumes;
  readonly waste: Pick<WasteWatch, "hasDiverged" | "hasLoggedLoss" | "lossEvidenceOf">;
  /** Fires when the daemon stops. It ends the background work of actions. */
  readonly signal: AbortSignal;
}
