export { keepOutOfProject } from "../git-ignore.ts";
export { ensureHubRepository } from "../hub-results.ts";
export { plainFolderSink } from "../plain-folder-sink.ts";
export { openWithReceipt } from "../receipt-files.ts";
export { metricsOnDisk } from "../saved-output.ts";
export { resultFolderOf } from "../set-aside.ts";
