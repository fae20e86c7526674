/** `@dekuper/client/node`: the public names that need Node. Each has an example in the README. */

export { type ConnectOptions, connect, type NodeDekuper, type TaskOptions } from "./connect.ts";
// biome-ignore lint/performance/noReExportAll: legacy.ts lists each name
export * from "./legacy.ts";
export { projectFiles } from "./project-files.ts";
export { readTaskFile } from "./task-file.ts";
