/**
 * The names that releases up to 0.3.0 exported from `@dekuper/client/node`, apart from those in `index.ts`.
 * They keep working, and this list never grows. A symbol that has been renamed since is exported under its released name.
 */

import * as checkpoints from "./checkpoint-folder.ts";
import * as runs from "./run-folder.ts";
import * as taskFile from "./task-file.ts";

export { resolveImage } from "@dekuper/protocol/node";
export { checkpointBucket } from "./bucket/checkpoints.ts";
export { openChunkConnection as openPartLine } from "./chunk-connection.ts";
export { createNodeConnections as createNodeLinks } from "./connections.ts";
export { runController } from "./controller.ts";
export { earlierLogs } from "./earlier-logs.ts";
export { type FolderSink, folderSink } from "./folder-sink.ts";
export { type ForwardOptions, type ForwardState, forwardPort, type PortForward } from "./forward.ts";
export { resultName } from "./host/files.ts";
export { backgroundSupervisorsIn } from "./host/locks.ts";
export { readInputs } from "./inputs.ts";
export { copyInputs, readInputsCopy } from "./inputs-copy.ts";
export type { LocalCopies, LocalCopy } from "./local-copies.ts";
export { logFolder } from "./log-folder.ts";
export { originOf } from "./origin.ts";
export { readOutputCopy } from "./output-copy.ts";
export { projectNameOf } from "./project-name.ts";
export { isSharedFolder, projectRootOf } from "./project-root.ts";
export { readRecord, tryReadRecord, writeRecord } from "./record-file.ts";
export { copyResult } from "./results.ts";
export { readSettingsFile } from "./settings-file.ts";
export { connectSsh, type SshStreams } from "./ssh-connection.ts";

// These have a successor. `../legacy.ts` explains why they are aliases.

/** @deprecated Use `NodeDekuper.run` or `NodeDekuper.plan`, which load the task. */
export const loadTask = taskFile.loadTask;
/** @deprecated Use `connect`, which stores runs in `ConnectOptions.stateFolder`. */
export const runFolder = runs.runFolder;
/** @deprecated Use `NodeDekuper.run`, which copies checkpoints, and `NodeDekuper.copies` to manage the copies. */
export const checkpointFolder = checkpoints.checkpointFolder;
