export { listApprovals, revokeApprovals } from "../access/approvals.ts";
export type { TypedAccess } from "../access/request.ts";
export { approveSavedAccess } from "../access/saved.ts";
export { readUserTrust, trustFileIn, withTrustLock, writeUserTrust } from "../trust-file.ts";
