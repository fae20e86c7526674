export { resultName } from "../host/files.ts";
export { backgroundSupervisorsIn, withFileLock } from "../host/locks.ts";
export { pollLab, storeLabUpdates } from "../lab-updates.ts";
export type { LocalCopy } from "../local-copies.ts";
export { logFolder } from "../log-folder.ts";
export { originHere, originOf } from "../origin.ts";
export { paymentFolder } from "../payment-folder.ts";
export { readRecord, tryReadRecord, writeRecord } from "../record-file.ts";
export { readSettingsFile } from "../settings-file.ts";
