import type { Refusal } from "@dekuper/protocol";
import type { StopCause } from "../../storage/journal/leases.ts";

/**
 * An action that the daemon can take for a lease. Every action is safe to repeat.
 * - `prepare`: create the workers' pods, whose agents then wait for the start
 * - `run`: decrypt the inputs on all workers, and start the attempt
 * - `extend`: raise the commands' time limit after the lease was extended on the chain
 * - `stop`: stop the commands
 * - `pause`: stop the commands so that the run can move to another provider
 * - `hold`: copy all files of the paused commands, or fail
 * - `save`: take a final snapshot of commands that did not succeed
 * - `dismiss`: let evicted pods terminate, once their files are copied
 * - `restart`: record a new attempt, which resumes from the last snapshot
 * - `fallBack`: like `restart`, but from the last good snapshot before a forced one
 * - `retry`: like `restart`, for a command that has made no progress, at the cost of one of the task's `retries`
 * - `seal`: store the outputs and logs, and sign the result
 * - `leave`: abort the lease, and record why there is no result
 * - `unkeep`: stop keeping the pods warm for another run
 * - `complete`: send the final claim
 * - `release`, `tearDown`: free the machines; after `release`, the finished pods can still be inspected
 */
export type LeaseAction =
  | {
      readonly kind:
        | "prepare"
        | "run"
        | "extend"
        | "pause"
        | "hold"
        | "save"
        | "dismiss"
        | "restart"
        | "fallBack"
        | "retry"
        | "seal"
        | "unkeep"
        | "complete"
        | "release"
        | "tearDown";
    }
  | { readonly kind: "stop"; readonly cause: StopCause }
  | { readonly kind: "leave"; readonly left: Refusal };

export type WaitReason =
  | "chain-unreadable"
  | "cluster-unreachable"
  | "signing-stopped"
  | "disk-full"
  | "hire"
  | "key"
  | "workers"
  | "links"
  | "running"
  | "paused"
  | "kept"
  | "guests"
  | "mined";

/** The planner's decision for a lease: take an action, wait for something, or close the lease. */
export type Plan =
  | { readonly kind: "act"; readonly action: LeaseAction }
  | { readonly kind: "wait"; readonly reason: WaitReason }
  | { readonly kind: "done" };

export const actionPlan = (kind: Exclude<LeaseAction["kind"], "stop" | "leave">): Plan => ({
  kind: "act",
  action: { kind },
});
export const stopPlan = (cause: StopCause): Plan => ({ kind: "act", action: { kind: "stop", cause } });
/** Returns a plan to abort the lease without a result. `has` is the observed value that led to the decision. */
export const abortPlan = (reason: string, has?: string): Plan => ({
  kind: "act",
  action: { kind: "leave", left: { reason, ...(has === undefined ? {} : { has: has.slice(0, 128) }) } },
});
export const waitPlan = (reason: WaitReason): Plan => ({ kind: "wait", reason });
export const DONE_PLAN: Plan = { kind: "done" };
