export { ensureHubRepository } from "../hub-results.ts";
export { openWithReceipt } from "../receipt-files.ts";
export { metricsOnDisk } from "../saved-output.ts";
