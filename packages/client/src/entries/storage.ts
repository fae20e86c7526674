export { decodeRecord, encodeRecord, isUnreadableRecord, type RecordFormat } from "../model/record-format.ts";
export { errorOf } from "../model/stored-error.ts";
export { decodeRun } from "../model/stored-run.ts";
export type { BackupStorage } from "../run/backup/storage.ts";
export type { Host } from "../run/host.ts";
export { OUTCOME_LOG_FORMAT } from "../run/outcome-log.ts";
export { newRecord } from "../run/phase.ts";
export type { RunRecord } from "../run/record.ts";
export { recordText } from "../run/record-format.ts";
