/** `@dekuper/client/node`: the public names that need Node. The README shows each of them. */

export { type ConnectOptions, connect, type NodeDekuper, type TaskOptions } from "./connect.ts";
export { createNodeLinks } from "./connections.ts";
export { folderSink } from "./folder-sink.ts";
export { projectFiles } from "./project-files.ts";
export { runFolder } from "./run-folder.ts";
export { loadTask, readTaskFile } from "./task-file.ts";
