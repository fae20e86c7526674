import {
  type EndReason,
  type KnownOutcome,
  type Refusal,
  type ResultStatement,
  refusalWords,
} from "@dekuper/protocol";

const words: Readonly<Record<KnownOutcome, string>> = {
  Success: "The command succeeded.",
  NonZeroExit: "The command failed with exit code {exitCode}.",
  OutOfMemory: "The command was killed: it needed more memory than the task has.",
  TimeLimit: "The command was stopped at its time limit.",
  Stopped: "The run was stopped.",
  OutOfMoney: "The command was stopped because the money ran out.",
  CutOff: "The command was stopped because another provider of the run was out of reach for 10 minutes.",
};

/** Who stopped a run, by `EndReason.by`. */
const actors: Readonly<Record<string, string>> = {
  command: "by you with the command",
  app: "by you in the app",
  follower: "by the client that followed it",
  node: "by its provider",
};

/** Why a run was stopped, by `EndReason.reason`. Empty if there is nothing to add to who stopped it. */
const causes: Readonly<Record<string, string>> = {
  requested: "",
  drained: "its machines are drained for maintenance",
  moved: "it moved to another provider",
  replaced: "a new run replaced it",
  idle: "its log was silent for longer than `idle` allows",
  "never-started": "the command did not start in time",
  lost: "the provider did not answer",
  "other-provider-ended": "the command had ended at another provider",
};

const DISK_FULL = "task-disk-full";
const MORE_STORAGE = "Raise `storage` below `resources` in the task file.";

/** Looks a text from a peer up in a table. */
const entryOf = (table: Readonly<Record<string, string>>, key: string): string | undefined =>
  Object.hasOwn(table, key) ? table[key] : undefined;

/** Says who stopped a run and why, as far as that is known. Values of a newer release appear as text. */
export function stopWords(ended: EndReason | undefined): string {
  if (ended === undefined) return words.Stopped;
  if (ended.reason === DISK_FULL) return `The command was stopped because its disk was full. ${MORE_STORAGE}`;
  const actor = ended.by === undefined ? "" : ` ${entryOf(actors, ended.by) ?? `by ${ended.by}`}`;
  const cause = entryOf(causes, ended.reason) ?? refusalWords(ended);
  return `The run was stopped${actor}${cause && `: ${cause}`}.`;
}

/** Tells a consumer when the provider will end the run, at a Unix time, or that it no longer will. */
export function drainWords(at: number | undefined, canMove = false): string {
  if (at === undefined) return "The provider has called off its maintenance. The run goes on.";
  const time = new Date(at * 1000).toISOString().slice(0, 16).replace("T", " ");
  if (canMove)
    return `The provider drains its machines at ${time} UTC. The run moves before then if another provider is free, and at once if it has a checkpoint. Otherwise it saves its work and stops.`;
  return `The provider drains its machines at ${time} UTC. If the run has not ended by then, it saves its work and stops.`;
}

/** Describes how a run ended. */
export function endWords(
  status:
    | {
        readonly result?: { readonly statement: Pick<ResultStatement, "outcome" | "exitCode"> } | undefined;
        readonly left?: Refusal | undefined;
        readonly ended?: EndReason | undefined;
      }
    | undefined,
): string {
  const { result, left, ended } = status ?? {};
  if (result !== undefined) {
    const { outcome, exitCode } = result.statement;
    if (outcome === "Stopped" || (outcome !== "Success" && ended?.reason === DISK_FULL))
      return stopWords(ended);
    const text =
      entryOf(words, outcome) ?? `The run ended with the outcome ${outcome}, exit code {exitCode}.`;
    return text.replace("{exitCode}", `${exitCode}`);
  }
  if (left !== undefined) {
    const sentence = `The node ended the run without a result: ${refusalWords(left)}.`;
    if (left.reason === DISK_FULL) return `${sentence} ${MORE_STORAGE}`;
    return ended?.by === undefined ? sentence : `${stopWords(ended)} ${sentence}`;
  }
  const silent = "The node does not answer, and is no longer paid.";
  return ended === undefined ? silent : `${stopWords(ended)} ${silent}`;
}

/** Reasons that are the fault of the task or its consumer. Another node would give up too. */
const OWN_REASONS: ReadonlySet<string> = new Set([
  "data-unusable",
  "lease-over",
  "no-key",
  "order-vanished",
  "out-of-money",
  "spec-differs",
  "spec-invalid",
  "stopped",
  "task-disk-full",
]);

/** Tells whether it is the provider's fault that a run has no result. */
export function isProvidersFault(status: Parameters<typeof endWords>[0]): boolean {
  return status?.result === undefined && status?.left !== undefined && !OWN_REASONS.has(status.left.reason);
}

/** Tells whether a lease was ended in the middle of its work, so that another provider can go on with it. */
export const isHandedOn = (status: Parameters<typeof endWords>[0]): boolean =>
  status?.left === undefined && ["moved", "drained"].includes(status?.ended?.reason ?? "");
