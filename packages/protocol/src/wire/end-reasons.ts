/**
 * The reasons for an end that this release gives. On the wire a reason is any string, because newer releases add their own.
 * Our code builds them with `endedBecause`, so a new reason does not compile until the client's table of ends has a row for it.
 */
import type { EndReason } from "./run-status.ts";

export type KnownEndReason =
  | "requested"
  | "replaced"
  | "idle"
  | "drained"
  | "moved"
  | "lost"
  | "never-started"
  | "other-provider-ended"
  | "task-disk-full"
  | "no-gpu"
  | "no-gpu-cpu-build"
  | "no-gpu-old-driver";

export type KnownStopper = "command" | "app" | "program" | "follower" | "node";

/** `by` names who ended the run. A user's program may give any name. */
export const endedBecause = (reason: KnownEndReason, by?: KnownStopper | (string & {})): EndReason =>
  by === undefined ? { reason } : { reason, by };
