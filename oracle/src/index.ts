/** The daemon, and what the `node` commands need of it. The package is internal: any release may change it. */

export type { ClusterCapacity } from "./cluster/driver.ts";
export { createKubernetesDriver } from "./cluster/kubernetes-driver.ts";
export { includesThisMachine } from "./cluster/this-machine.ts";
export { loadConfig, networkOf, parseConfig } from "./config/load.ts";
export { nodeAddressOf, statusUrlOf } from "./config/node-access.ts";
export { type OracleConfig, type OracleConfigInput, oracleConfigSchema } from "./config/schema.ts";
/** @internal */
export { requireDrained } from "./leases/upgrade.ts";
export { type DoctorReport, runDoctor } from "./monitoring/doctor/doctor.ts";
export { checkNode } from "./monitoring/doctor/node-checks.ts";
export { checkSettings } from "./monitoring/doctor/settings-check.ts";
export { USUAL_TARGETS } from "./monitoring/doctor/targets.ts";
export { runTrialPod } from "./monitoring/doctor/trial-pod.ts";
export type { LeaseStatus, NodeStatus } from "./monitoring/status.ts";
export { readDrain, writeDrain } from "./offers/availability/drain.ts";
export { readConsolePrices, writeConsolePrices } from "./offers/console-prices.ts";
export { type NodeRuns, runOracle, saveWithoutChain } from "./oracle.ts";
export { type Earning, readEarnings, readRequests } from "./storage/sales/reports.ts";
export { writeBackup } from "./storage/state-folder/backup.ts";
export { type Holdings, readHoldings } from "./storage/state-folder/holdings.ts";
export { stageBackup } from "./storage/state-folder/restore.ts";
