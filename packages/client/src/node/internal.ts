/** `@dekuper/client/node/internal`: what Dekuper's own packages need. Any release may change it. */

export { listApprovals, revokeApprovals } from "./access/approvals.ts";
export type { TypedAccess } from "./access/request.ts";
export { approveSavedAccess } from "./access/saved.ts";
export { createNodeConnections } from "./connections.ts";
export { runController } from "./controller.ts";
export { earlierLogs } from "./earlier-logs.ts";
export { folderSink } from "./folder-sink.ts";
export { type ForwardState, forwardPort } from "./forward.ts";
export { resultName } from "./host/files.ts";
export { backgroundSupervisorsIn, withFileLock } from "./host/locks.ts";
export { readHubLoginForInputs } from "./hub-login.ts";
export { ensureHubRepository } from "./hub-results.ts";
export { namedPathOf } from "./inputs/named.ts";
export { pollLab, storeLabUpdates } from "./lab-updates.ts";
export type { LocalCopy } from "./local-copies.ts";
export { logFolder } from "./log-folder.ts";
export { originHere, originOf } from "./origin.ts";
export { indexHostsOf } from "./package-index.ts";
export { paymentFolder } from "./payment-folder.ts";
export { isSharedFolder, projectRootOf } from "./project-root.ts";
export { openWithReceipt } from "./receipt-files.ts";
export { readRecord, tryReadRecord, writeRecord } from "./record-file.ts";
export { rootOf } from "./repository.ts";
export { metricsOnDisk } from "./saved-output.ts";
export { readSettingsFile } from "./settings-file.ts";
export { connectSsh, type SshStreams } from "./ssh-connection.ts";
export { readUserTrust, trustFileIn, withTrustLock, writeUserTrust } from "./trust-file.ts";
