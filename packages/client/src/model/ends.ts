/**
 * Classifies how a run ended. A node can report the command's outcome, a reason for a stop, or a reason for aborting
 * without a result, and `endKindOf` reduces these to one `EndKind`. A single table gives each kind its label, its message
 * and what happens next, so that the CLI, the app and the supervisor agree. Values from a newer release fall back to a
 * general kind instead of causing an error.
 */

import type {
  EndReason,
  KnownEndReason,
  KnownOutcome,
  Refusal,
  RefusalReason,
  ResultStatement,
  RunStatus,
} from "@dekuper/protocol";

/** How one kind of ending is shown and handled. */
export interface EndRule {
  /** True if the work is unfinished and the user did not ask to stop it. */
  readonly isFailure: boolean;
  /** One or two words, for `end.label` in JSON. Text uses `describeEndKind`. */
  readonly label: string;
  /** The full message. It may contain the placeholder `{exitCode}`. */
  readonly words?: string;
  /** Used instead of `words`: a clause that says why the run was stopped. Empty if it is enough to say who stopped it. */
  readonly cause?: string;
  /**
   * What happens next. `replace` and `move` order from another provider. With `resume`, or if no provider is found, the
   * user can resume from the saved work.
   */
  readonly next: "nothing" | "resume" | "replace" | "move";
}

const PREEMPTED_MESSAGE = "The run was preempted: the provider's owner needs the machines.";

const RULES = {
  succeeded: { isFailure: false, label: "done", next: "nothing", words: "The command succeeded." },
  /** The command exited with 0, but its result shows that files or work are missing: see verdict.ts. */
  incomplete: { isFailure: true, label: "incomplete", next: "resume" },
  failed: {
    isFailure: true,
    label: "failed",
    next: "resume",
    words: "The command failed with exit code {exitCode}.",
  },
  diverged: {
    isFailure: true,
    label: "diverged",
    next: "resume",
    words: "The training diverged: its loss stayed NaN or infinite.",
  },
  "out-of-memory": {
    isFailure: true,
    label: "out of memory",
    next: "resume",
    words: "The command was killed: it needed more memory than the task has.",
  },
  "disk-full": {
    isFailure: true,
    label: "disk full",
    next: "resume",
    words:
      "The command was stopped because its disk was full. Raise `storage` below `resources` in the task file.",
  },
  "no-gpu": {
    isFailure: true,
    label: "no GPU",
    next: "resume",
    words: "The command was ended because torch sees no GPU. The log's last line says why.",
  },
  "time-limit": {
    isFailure: true,
    label: "time limit",
    next: "resume",
    words: "The command was stopped at its time limit.",
  },
  "out-of-money": {
    isFailure: true,
    label: "out of money",
    next: "resume",
    words: "The command was stopped because the money ran out.",
  },
  "cut-off": {
    isFailure: true,
    label: "cut off",
    next: "replace",
    words: "The command was stopped because another provider of the run was out of reach for 10 minutes.",
  },
  stopped: { isFailure: false, label: "stopped", next: "resume", cause: "" },
  replaced: { isFailure: false, label: "replaced", next: "resume", cause: "a new run replaced it" },
  idle: {
    isFailure: true,
    label: "idle",
    next: "resume",
    cause: "its log was silent for longer than `idle` allows",
  },
  stuck: {
    isFailure: true,
    label: "stuck",
    next: "resume",
    cause: "it was stuck, and either had no save to restart from, or hung again after its restart",
  },
  "cannot-finish": {
    isFailure: true,
    label: "began again",
    next: "resume",
    cause: "the script had begun again at its first step, and could no longer finish in its time",
  },
  "trains-on-cpu": {
    isFailure: true,
    label: "on CPU",
    next: "resume",
    cause: "the script had trained for 30 minutes without using a GPU",
  },
  underused: {
    isFailure: true,
    label: "low load",
    next: "resume",
    cause: "a GPU had stayed below the task's `minUtilization`",
  },
  unattended: {
    isFailure: false,
    label: "released",
    next: "resume",
    cause: "it had neither load nor input, and somebody was waiting for its GPUs",
  },
  "partner-ended": {
    isFailure: true,
    label: "stopped",
    next: "resume",
    cause: "the command had ended at another provider",
  },
  "lead-ended": { isFailure: false, label: "ended", next: "nothing", cause: "its group's lead had ended" },
  /** The replica returns once the lead has a provider again. */
  "lead-lost": { isFailure: true, label: "no lead", next: "move", cause: "its group's lead was lost" },
  "member-ended": {
    isFailure: true,
    label: "stopped",
    next: "resume",
    cause: "a role had fewer replicas left than its minimum",
  },
  drained: {
    isFailure: true,
    label: "drained",
    next: "move",
    cause: "its machines are drained for maintenance",
  },
  preempted: { isFailure: true, label: "preempted", next: "move", words: PREEMPTED_MESSAGE },
  /** The node has no result to move, so the run resumes from the client's copies. */
  "preempted-unsaved": { isFailure: true, label: "preempted", next: "replace", words: PREEMPTED_MESSAGE },
  /** The lease that paid for a shared GPU has ended. */
  displaced: {
    isFailure: true,
    label: "displaced",
    next: "replace",
    words: "The run has lost its place on a shared GPU.",
  },
  crowded: {
    isFailure: true,
    label: "GPU memory",
    next: "replace",
    words: "The command ran out of GPU memory beside other jobs.",
  },
  moved: { isFailure: true, label: "moved", next: "move", cause: "it moved to another provider" },
  lost: { isFailure: true, label: "lost", next: "replace", cause: "the provider did not answer" },
  "never-started": {
    isFailure: true,
    label: "not started",
    next: "replace",
    cause: "the command did not start in time",
  },
  /** The node aborted the lease for a reason that would affect any other node too. */
  abandoned: { isFailure: true, label: "no result", next: "resume" },
  /** The lease is over, and its node has not reported why. */
  silent: {
    isFailure: true,
    label: "no result",
    next: "resume",
    words: "The node does not answer, and is no longer paid.",
  },
  /** An outcome that only a newer release knows. */
  unknown: { isFailure: true, label: "ended", next: "resume" },
  cancelled: {
    isFailure: false,
    label: "cancelled",
    next: "nothing",
    words: "The run was stopped before its order.",
  },
  /** The members of its sweep or list that were launched have all failed alike. */
  "not-launched": { isFailure: false, label: "not launched", next: "nothing" },
  "not-ordered": { isFailure: true, label: "not ordered", next: "nothing" },
} as const satisfies Record<string, EndRule>;

export type EndKind = keyof typeof RULES;

/** The rules for every way in which a run, or one of its leases, can end. */
export const END_RULES: Readonly<Record<EndKind, EndRule>> = RULES;

/** Returns the rule for a stored kind, or the `unknown` rule for a kind that only a newer release knows. */
export const endRuleOf = (kind: string): EndRule => getOwnEntry(END_RULES, kind) ?? END_RULES.unknown;

/** Names an ending in a word or two, such as `succeeded` or `out of memory`. */
export const describeEndKind = (kind: string): string =>
  kind === "succeeded" ? kind : endRuleOf(kind).label;

export const isPreemption = (kind: EndKind | undefined): boolean =>
  kind === "preempted" || kind === "preempted-unsaved";

export const isDueToSharing = (kind: EndKind | undefined): kind is "displaced" | "crowded" =>
  kind === "displaced" || kind === "crowded";

/** Tells whether a provider took its machines back without any fault, and so may sell them again. */
export const isTakenBack = (kind: EndKind | undefined): boolean =>
  kind === "drained" ||
  kind === "lead-lost" ||
  kind === "lead-ended" ||
  isPreemption(kind) ||
  isDueToSharing(kind);

/** How much longer a run waits for room if its provider took the machines back, in seconds. */
export const TAKEN_BACK_WAIT_SECONDS = 7 * 86_400;

const KIND_BY_OUTCOME: Readonly<Record<KnownOutcome, EndKind>> = {
  Success: "succeeded",
  NonZeroExit: "failed",
  OutOfMemory: "out-of-memory",
  TimeLimit: "time-limit",
  Stopped: "stopped",
  OutOfMoney: "out-of-money",
  CutOff: "cut-off",
  Diverged: "diverged",
};

/** Keyed by `EndReason.reason`. */
const KIND_BY_REASON: Readonly<Record<KnownEndReason, EndKind>> = {
  requested: "stopped",
  replaced: "replaced",
  idle: "idle",
  stuck: "stuck",
  diverged: "diverged",
  "cannot-finish": "cannot-finish",
  "trains-on-cpu": "trains-on-cpu",
  underused: "underused",
  unattended: "unattended",
  drained: "drained",
  preempted: "preempted",
  displaced: "displaced",
  crowded: "crowded",
  moved: "moved",
  lost: "lost",
  "never-started": "never-started",
  "other-provider-ended": "partner-ended",
  "lead-ended": "lead-ended",
  "lead-lost": "lead-lost",
  "member-ended": "member-ended",
  "task-disk-full": "disk-full",
  "no-gpu": "no-gpu",
  "no-gpu-cpu-build": "no-gpu",
  "no-gpu-old-driver": "no-gpu",
};

/** The values of `Refusal.reason` that the task, its consumer or their connection causes. With any other reason, the provider counts as lost. */
const KIND_BY_REFUSAL: Readonly<Partial<Record<RefusalReason, EndKind>>> = {
  "data-unusable": "abandoned",
  "lease-over": "abandoned",
  "no-key": "never-started",
  "order-vanished": "abandoned",
  "spec-differs": "abandoned",
  "spec-invalid": "abandoned",
  "out-of-money": "out-of-money",
  stopped: "stopped",
  "task-disk-full": "disk-full",
};

/** What a node has reported about how its lease ended. */
export interface EndReport {
  readonly result?: { readonly statement: Pick<ResultStatement, "outcome" | "exitCode"> } | undefined;
  readonly left?: Refusal | undefined;
  readonly ended?: EndReason | undefined;
  readonly newer?: RunStatus["newer"];
}

/** Tells whether a node has ended its lease because the task's key did not arrive. */
export const hasMissedKey = (report: EndReport | undefined): boolean => report?.left?.reason === "no-key";

/** Looks up an untrusted key in a table, ignoring inherited properties such as `constructor`. */
export function getOwnEntry<Entry>(table: Readonly<Record<string, Entry>>, key = ""): Entry | undefined {
  return Object.hasOwn(table, key) ? table[key] : undefined;
}

/** Maps a stop reason to its `EndKind`. Returns undefined for a reason that only another program or release knows. */
export const kindOfReason = (ended: EndReason | undefined): EndKind | undefined =>
  getOwnEntry(KIND_BY_REASON, ended?.reason);

/** Classifies how a lease ended. For a whole run, pass the status of the site that determines its outcome. */
export function endKindOf({ result, left, ended }: EndReport = {}): EndKind {
  const reason = kindOfReason(ended);
  if (result !== undefined) {
    const kind = getOwnEntry(KIND_BY_OUTCOME, result.statement.outcome) ?? "unknown";
    if (kind === "stopped") return reason ?? kind;
    return kind !== "succeeded" && (reason === "disk-full" || reason === "no-gpu") ? reason : kind;
  }
  if (left === undefined) return reason ?? (ended === undefined ? "silent" : "stopped");
  const kind = getOwnEntry(KIND_BY_REFUSAL, left.reason) ?? "lost";
  if (reason === "preempted" && (kind === "stopped" || kind === "lost")) return "preempted-unsaved";
  // A lease without a result has no saved state, so it cannot count as a move.
  return kind === "stopped" && reason !== undefined && END_RULES[reason].next !== "move" ? reason : kind;
}
