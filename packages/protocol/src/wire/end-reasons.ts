/**
 * The reasons that this Dekuper version gives for ending a run. On the wire a reason can be any string, because newer
 * versions add their own. Build reasons with `endedBecause`, so that a new one does not compile until the client's table
 * of end reasons handles it.
 */
import type { EndReason } from "./run-status.ts";

export type KnownEndReason =
  | "requested"
  | "replaced"
  | "idle"
  | "stuck"
  | "diverged"
  | "cannot-finish"
  | "trains-on-cpu"
  | "underused"
  | "unattended"
  | "drained"
  | "preempted"
  | "displaced"
  | "crowded"
  | "moved"
  | "lost"
  | "never-started"
  | "other-provider-ended"
  | "lead-ended"
  | "lead-lost"
  | "member-ended"
  | "task-disk-full"
  | "no-gpu"
  | "no-gpu-cpu-build"
  | "no-gpu-old-driver";

export type KnownStopper = "command" | "app" | "program" | "follower" | "node";

/** Builds a type-checked end reason. `by` says who ended the run, and programs that use the SDK may pass any name. */
export const endedBecause = (reason: KnownEndReason, by?: KnownStopper | (string & {})): EndReason =>
  by === undefined ? { reason } : { reason, by };
