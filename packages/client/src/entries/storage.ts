export { decodeRecord, encodeRecord, isUnreadableRecord, type RecordFormat } from "../model/record-format.ts";
export { errorOf } from "../model/stored-error.ts";
export type { BackupStorage } from "../run/backup/storage.ts";
