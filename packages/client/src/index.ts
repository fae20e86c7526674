/** `@dekuper/client`: the public names, for browsers and Node. Each has an example in the README. */

export { DekuperError, isDekuperError } from "@dekuper/protocol";
export type { Allowances } from "./account/allowances.ts";
// biome-ignore lint/performance/noReExportAll: legacy.ts lists each name
export * from "./legacy.ts";
export type { EndKind } from "./model/ends.ts";
export type { Finding } from "./model/findings.ts";
export { Dekuper } from "./run/dekuper.ts";
export type { SupervisorEvent } from "./run/events.ts";
export type { RunGroup } from "./run/groups/group.ts";
export type { Delivery } from "./run/host.ts";
export { type BrowserDekuper, connect } from "./run/memory/connect.ts";
export type { RunOverview } from "./run/overview.ts";
export type { Proposal } from "./run/proposal.ts";
export type { Advice } from "./run/read/advice.ts";
export type { RunDetails } from "./run/read/details.ts";
export type { Phase } from "./run/record.ts";
export type { RunHandle, RunResult } from "./run/run-handle.ts";
export type { RunOptions } from "./run/submission.ts";
export { choosePicked, type PickedFile } from "./task/inputs/picked-folder.ts";
export { inferTask } from "./task/project/infer-task.ts";
