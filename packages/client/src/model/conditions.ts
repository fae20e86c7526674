/**
 * A *duty* is background work that protects a run's money or files. A *condition* says that a duty is failing, why, since when, and what
 * to do about it. This module decides when a failure becomes a condition, and words it.
 */

import {
  type ErrorCode,
  formatSeconds,
  type Message,
  msg,
  onCommandLine,
  plainText,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { parsePlainAdvice } from "./older-formats/plain-advice.ts";
import type { StoredError } from "./stored-error.ts";
import { partsToStore, restoredParts } from "./stored-message.ts";
import type { TrustVerdict } from "./trust.ts";

interface DutyWording {
  readonly title: string;
  /** What to do if the error has no remedy of its own. `RUN` stands for the run's id. */
  readonly remedy: Message;
}

const CHECK_RPC = "Check this machine's connection and the market's RPC.";
const READ_LOG = msg`${onCommandLine("`dekuper logs RUN --supervisor` shows what was tried.")}`;
const RESTORE_COPIES = msg`A lost provider would cost all work since the last copy. Check this machine's connection and disk${onCommandLine(", or change providers with `dekuper move RUN`")}.`;
const CHECK_BUCKET =
  "Check the bucket and its login. Checkpoints go to the supervisor while the bucket gets none.";

const DUTIES = {
  stop: { title: "The lease cannot be stopped, so billing continues", remedy: CHECK_RPC },
  "checkpoint-copy": { title: "The run's checkpoints cannot be copied", remedy: RESTORE_COPIES },
  "output-copy": { title: "The run's output cannot be copied to this machine", remedy: RESTORE_COPIES },
  "output-backup": {
    title: "The output from before a restart was not set aside",
    remedy: "Copy what you need from the result folder, because the run may overwrite it.",
  },
  "input-copy": {
    title: "The inputs were not copied, so the run cannot change providers",
    remedy: msg`If its provider is lost, ${onCommandLine("run the task again with --resume", "resume the run")}.`,
  },
  "key-delivery": {
    title: "The provider does not accept the task's key",
    remedy: msg`Check this machine's connection${onCommandLine(", or end the billing with `dekuper stop RUN --now`")}.`,
  },
  members: {
    title: "A provider cannot be told where the group's other members are",
    remedy: "Check this machine's connection. Until then, its replica does not reach new members.",
  },
  "bucket-grant": { title: "The provider got no new presigned URLs for the bucket", remedy: CHECK_BUCKET },
  "bucket-upload": { title: "The provider cannot write to the bucket", remedy: CHECK_BUCKET },
  webhook: { title: "The webhook was not told", remedy: "Check the URL in the task's `notify`." },
  "provider-status": {
    title: "The provider gives no status, so nothing is copied",
    remedy: msg`Check this machine's connection.${onCommandLine(" `dekuper stop RUN --now` ends the billing.")}`,
  },
  chain: { title: "The run's balance and orders cannot be checked", remedy: CHECK_RPC },
  trust: {
    title: "The provider has lost trust",
    remedy: msg`${onCommandLine("Leave it with `dekuper move RUN`.")}`,
  },
  "trust-check": { title: "The provider cannot be checked against your trust policy", remedy: CHECK_RPC },
  launch: { title: "The run cannot be launched", remedy: READ_LOG },
  replacement: { title: "The provider cannot be replaced", remedy: READ_LOG },
  move: { title: "The run cannot move", remedy: READ_LOG },
  extension: { title: "The run cannot be extended", remedy: READ_LOG },
  delivery: {
    title: "The result cannot be delivered",
    remedy: msg`${onCommandLine("`dekuper fetch RUN` tries again.")}`,
  },
  bookkeeping: { title: "The run's record cannot be brought up to date", remedy: READ_LOG },
} as const satisfies Record<string, DutyWording>;

export type DutyType = keyof typeof DUTIES;

export interface LostTrust {
  readonly node: Address;
  /** The policy's verdict, which may still admit a node whose endorsement was revoked. */
  readonly reason: TrustVerdict["reason"];
  readonly endorser?: Address | undefined;
  /** The names of the secrets to rotate. */
  readonly secrets: readonly string[];
}

export interface Duty {
  /** Later releases may add types. */
  readonly type: DutyType;
  /** The task id and index of the lease, unless the duty concerns the whole run. */
  readonly lease?: string | undefined;
  /** Set for the type `trust`. */
  readonly trust?: LostTrust | undefined;
}

export interface Condition extends Duty {
  /** The Unix time of the first failure after the last success. */
  readonly since: number;
  /** Unix time. Missing if the run's current supervisor has seen no success. */
  readonly lastSuccessAt?: number | undefined;
  readonly code: ErrorCode;
  /** What fails, and why. */
  readonly message: string;
  readonly remedy: string;
  /** @internal The structure of `remedy`, if that is an error's hint. Read it with `remedyMessageOf`. */
  readonly remedyParts?: Message | undefined;
  /** True if nothing tries again. */
  readonly isFinal?: boolean | undefined;
}

export type Failure = Omit<StoredError, "retryable">;

/** A fault that may pass by itself becomes a condition only after this long. */
const QUIET_SECONDS = 60;

/** Waiting rarely mends these errors, and their hints name the remedy. */
const URGENT_CODES: readonly ErrorCode[] = [
  "INSUFFICIENT_GAS",
  "INSUFFICIENT_FUNDS",
  "TRANSACTION_STUCK",
  "LOGIN_MISSING",
  "NODE_UNTRUSTED",
  "PATH_INVALID",
  "STATE_DAMAGED",
  "VERSION_UNSUPPORTED",
];

/** Only this machine's `DISK_FULL` errors have a path. */
const isUrgent = ({ code, details }: Failure): boolean =>
  URGENT_CODES.includes(code) || (code === "DISK_FULL" && details.path !== undefined);

export const dutyKey = ({ type, lease }: Duty): string => (lease === undefined ? type : `${type} ${lease}`);

export const isSnapshotCopy = ({ type }: Duty): boolean =>
  type === "checkpoint-copy" || type === "output-copy";

/** Tells whether the user should hear of a duty that has been failing for this long. */
export function isWorthReporting(duty: Duty, failure: Failure, seconds: number): boolean {
  // A node's errors have codes, so a copy that fails without one has failed on this machine's disk.
  const isLocal = isSnapshotCopy(duty) && failure.code === "INTERNAL";
  return seconds >= QUIET_SECONDS || isUrgent(failure) || isLocal;
}

export function conditionOf(
  state: Omit<Condition, "code" | "message" | "remedy">,
  failure: Failure,
  runId: string,
): Condition {
  const { title, remedy } = DUTIES[state.type];
  const { code, message, hint } = failure;
  // Most hints assume that the work is tried again, which the user can also do for a delivery.
  const canRetry = !state.isFinal || state.type === "delivery";
  const isHintBetter =
    hint !== "" &&
    canRetry &&
    (isUrgent(failure) || failure.details.isHostLimit === true || remedy === READ_LOG);
  // The chain's own message names only the coin.
  const cause =
    code === "INSUFFICIENT_GAS" && !/\bgas\b/.test(message) ? `too little gas. ${message}` : message;
  const remedyParts = isHintBetter ? partsToStore(failure.parts?.hint ?? hint) : undefined;
  return {
    ...state,
    code,
    message: `${title}: ${cause}${/[.?!]$/.test(cause) ? "" : "."}`,
    remedy: isHintBetter ? hint : plainText(remedy).replace("RUN", runId.slice(0, 10)),
    ...(remedyParts && { remedyParts }),
  };
}

/** Returns a remedy in structured form, so that the app can leave out its commands. */
export function remedyMessageOf(condition: Pick<Condition, "type" | "remedy" | "remedyParts">): Message {
  const { type, remedy, remedyParts } = condition;
  const own = Object.hasOwn(DUTIES, type) ? DUTIES[type].remedy : undefined;
  const isOwn =
    own !== undefined &&
    plainText(own)
      .split("RUN")
      .every((part) => remedy.includes(part));
  return restoredParts(remedy, remedyParts) ?? (isOwn ? own : parsePlainAdvice(remedy));
}

/** Returns a condition as the JSON output and webhooks show it. */
export const publicCondition = ({ remedyParts: _, ...condition }: Condition): Condition => condition;

export const describeCondition = ({ message, remedy }: Condition): string => `${message} ${remedy}`;

/** Returns, for example, `Failing for 3m`. `now` is Unix time. */
export function describeConditionAge({ type, since, isFinal }: Condition, now: number): string {
  const age = formatSeconds(Math.max(1, now - since));
  if (type === "trust") return `Noticed ${age} ago`;
  return isFinal ? `Failed ${age} ago` : `Failing for ${age}`;
}

export const describeRecovery = ({ type }: Duty): string => `Resolved: "${DUTIES[type].title}".`;
