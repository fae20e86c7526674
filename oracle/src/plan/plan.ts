import type { Refusal } from "@dekuper/protocol";
import type { StopCause } from "../journal/leases.ts";

/**
 * What to do about one lease. Every action is safe to repeat.
 * - `prepare`: make the workers' pods, in which agents wait
 * - `run`: open the inputs at all workers, and start the attempt
 * - `extend`: move the commands' time limit, as the chain has moved the lease's end
 * - `stop`: end the commands
 * - `pause`, `hold`: end the commands for a move; copy all that they left, or fail
 * - `save`: take a last snapshot of commands that did not succeed
 * - `dismiss`: let evicted pods go, once their files are copied
 * - `restart`: count another attempt, which goes on from the last snapshot
 * - `fallBack`: the same from the snapshot before a forced one
 * - `seal`: store outputs and logs, and sign the result
 * - `leave`: note why there is no result
 * - `unkeep`: stop keeping the pods for another run
 * - `complete`: send the last claim
 * - `release`, `tearDown`: free the machines; after `release` the finished pods can still be looked at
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
  | "mined";

/** The next safe step, or what the lease waits for, or that nothing is left to do. */
export type Plan =
  | { readonly kind: "act"; readonly action: LeaseAction }
  | { readonly kind: "wait"; readonly reason: WaitReason }
  | { readonly kind: "done" };

export const act = (kind: Exclude<LeaseAction["kind"], "stop" | "leave">): Plan => ({
  kind: "act",
  action: { kind },
});
export const stop = (cause: StopCause): Plan => ({ kind: "act", action: { kind: "stop", cause } });
/** `has`: the value that decided. */
export const leave = (reason: string, has?: string): Plan => ({
  kind: "act",
  action: { kind: "leave", left: { reason, ...(has === undefined ? {} : { has: has.slice(0, 128) }) } },
});
export const wait = (reason: WaitReason): Plan => ({ kind: "wait", reason });
export const done: Plan = { kind: "done" };
