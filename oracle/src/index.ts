/** @internal */

export type { ClusterCapacity, ClusterDriver, LeaseObservation } from "./cluster/driver.ts";
export { createKubernetesDriver } from "./cluster/kubernetes-driver.ts";
/** @internal */
export { includesThisMachine } from "./cluster/this-machine.ts";
export { loadConfig, networkOf, parseConfig } from "./config/load.ts";
/** @internal */
export { nodeAddressOf, statusUrlOf } from "./config/node-access.ts";
export { type OracleConfig, type OracleConfigInput, oracleConfigSchema } from "./config/schema.ts";
export { type DoctorCheck, type DoctorReport, runDoctor } from "./monitoring/doctor/doctor.ts";
export { checkNode } from "./monitoring/doctor/node-checks.ts";
/** @internal */
export { checkSettings } from "./monitoring/doctor/settings-check.ts";
/** @internal */
export { USUAL_TARGETS } from "./monitoring/doctor/targets.ts";
/** @internal */
export { runTrialPod } from "./monitoring/doctor/trial-pod.ts";
export type { LeaseStatus, NodeStatus } from "./monitoring/status.ts";
export { type Drain, readDrain, writeDrain } from "./offers/availability/drain.ts";
/** @internal */
export { readConsolePrices, writeConsolePrices } from "./offers/console-prices.ts";
/** @internal */
export { type NodeRuns, saveWithoutChain } from "./oracle.ts";
export { type Earning, readEarnings, readRequests } from "./storage/sales/reports.ts";
export { writeBackup } from "./storage/state-folder/backup.ts";
/** @internal */
export { type Holdings, readHoldings } from "./storage/state-folder/holdings.ts";
/** @internal */
export { stageBackup } from "./storage/state-folder/restore.ts";

// The daemon itself

export { type OracleHandle, type OracleOptions, runOracle } from "./oracle.ts";
