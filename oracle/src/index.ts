/** @internal */

export type { ClusterCapacity, ClusterDriver, LeaseObservation } from "./cluster/driver.ts";
export { createKubernetesDriver } from "./cluster/kubernetes-driver.ts";
export { loadConfig, networkOf, parseConfig } from "./config/load.ts";
export { type OracleConfig, type OracleConfigInput, oracleConfigSchema } from "./config/schema.ts";
export { type DoctorCheck, type DoctorReport, runDoctor } from "./doctor/doctor.ts";
export { checkNode } from "./doctor/node-checks.ts";
/** @internal */
export { checkSettings } from "./doctor/settings-check.ts";
/** @internal */
export { USUAL_TARGETS } from "./doctor/targets.ts";
export type { LeaseStatus, NodeStatus } from "./operations/status.ts";
export { type OracleHandle, type OracleOptions, runOracle } from "./oracle.ts";
export { type Earning, readEarnings, readRequests } from "./sales/reports.ts";
/** @internal */
export { readConsolePrices, writeConsolePrices } from "./service/console-prices.ts";
export { type Drain, readDrain, writeDrain } from "./service/drain.ts";
/** @internal */
export { nodeAddressOf, statusUrlOf } from "./service/start.ts";
export { writeBackup } from "./state/backup.ts";
/** @internal */
export { stageBackup } from "./state/restore.ts";
