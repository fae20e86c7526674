import {
  type EndReason,
  isBeforeDivergence,
  type KnownEndReason,
  type KnownStopper,
  type Message,
  msg,
  plainText,
  refusalWords,
  setting,
} from "@dekuper/protocol";
import { END_RULES, type EndReport, endKindOf, getOwnEntry, hasMissedKey, kindOfReason } from "./ends.ts";
import { leaseHistoryAt, type Run } from "./run.ts";

/** Phrases that say who stopped a run, keyed by `EndReason.by`. None says "you", because an allowance's giver can stop its runs too. */
const STOPPED_BY_PHRASES: Readonly<Record<KnownStopper, string>> = {
  command: "from the command line",
  app: "in the app",
  program: "by a program",
  follower: "by the client that followed it",
  node: "by its provider",
};

/** Messages that explain why torch found no GPU, keyed by `EndReason.reason`. */
const NO_GPU_MESSAGES: Readonly<Partial<Record<KnownEndReason, string>>> = {
  "no-gpu-cpu-build":
    "The command was ended because its torch is a build for the CPU, which sees no GPU. Install one for CUDA.",
  "no-gpu-old-driver":
    "The command was ended because the provider's driver is too old for its torch, which sees no GPU. Set `cuda` below `resources`.",
};

const MORE_STORAGE_HINT = msg`Raise ${setting("storage", "`storage` below `resources` in the task file")}.`;
const DISK_FULL_MESSAGE = msg`The command was stopped because its disk was full. ${MORE_STORAGE_HINT}`;

const MISSED_KEY_MESSAGE =
  "The launch was interrupted after its order, so the command did not start. The provider has ended the lease, and you pay only for its wait.";

/** Describes who stopped a run and why, as far as known. Unknown values from a newer release are shown as text. */
export function describeStop(ended: EndReason | undefined): string {
  if (ended === undefined) return "The run was stopped.";
  if (ended.by === "command" && ended.reason === "requested") return "Stopped.";
  const kind = kindOfReason(ended);
  const { words, cause = refusalWords(ended) } = kind === undefined ? {} : END_RULES[kind];
  const actor =
    ended.by === undefined ? "" : ` ${getOwnEntry(STOPPED_BY_PHRASES, ended.by) ?? `by ${ended.by}`}`;
  return words ?? `The run was stopped${actor}${cause && `: ${cause}`}.`;
}

/** Announces that the provider will drain its machines at Unix time `at`. If `at` is undefined, the drain was cancelled. */
export function describeDrain(at: number | undefined, canMove = false): string {
  if (at === undefined) return "The provider has called off its maintenance. The run continues.";
  const time = new Date(at * 1000).toISOString().slice(0, 16).replace("T", " ");
  if (canMove)
    return `The provider drains its machines at ${time} UTC. The run moves before then if another provider is free, and at once if it has a checkpoint. Otherwise it saves its work and waits.`;
  return `The provider drains its machines at ${time} UTC. If the run has not ended by then, it saves its work and stops.`;
}

/** Announces that a drain has ended a lease of a run that can move. */
export const DRAINED_MESSAGE =
  "The provider has drained its machines. The run saves its work and stops paying, and resumes when this provider or another is free.";

/** Announces a preemption while the commands are saving. */
export const describePreemption = (canMove: boolean): string =>
  `${END_RULES.preempted.words} It saves its work and stops paying${canMove ? ", and resumes when a provider is free" : ""}.`;

/** Describes how a run ended. */
export const describeEnd = (status: EndReport | undefined): string => plainText(endMessage(status));

export function endMessage(status: EndReport | undefined): Message {
  const outcome = outcomeMessage(status);
  return isBeforeDivergence(status)
    ? msg`${outcome} The last save from before the NaN is kept, and a resumed run starts from it.`
    : outcome;
}

function outcomeMessage(status: EndReport | undefined): Message {
  const { result, left, ended } = status ?? {};
  if (result !== undefined) {
    const { outcome, exitCode } = result.statement;
    if (outcome === "Stopped") return describeStop(ended);
    if (endKindOf(status) === "disk-full") return DISK_FULL_MESSAGE;
    const { words = `The run ended with the outcome ${outcome}, exit code {exitCode}.` } =
      END_RULES[endKindOf(status)];
    return getOwnEntry(NO_GPU_MESSAGES, ended?.reason) ?? words.replace("{exitCode}", `${exitCode}`);
  }
  if (hasMissedKey(status)) return MISSED_KEY_MESSAGE;
  if (left !== undefined) {
    const sentence = `The node ended the run without a result: ${refusalWords(left)}.`;
    if (endKindOf({ left }) === "disk-full") return msg`${sentence} ${MORE_STORAGE_HINT}`;
    return ended?.by === undefined ? sentence : `${describeStop(ended)} ${sentence}`;
  }
  return [ended && describeStop(ended), END_RULES.silent.words].filter(Boolean).join(" ");
}

/** Tells whether a lease was stopped mid-run so that another provider can resume its work. */
export const isStoppedForMove = (status: EndReport | undefined): boolean =>
  status?.left === undefined && END_RULES[kindOfReason(status?.ended) ?? "stopped"].next === "move";

export const errorMessageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

/** Describes a site's move to another provider, and which saved state it took along. */
export function describeMove(run: Run, site: number): string {
  const { node, provider, checkpoint, output } = run.leases[site] ?? {};
  const what = [checkpoint && "checkpoint", output && "files"].filter(Boolean).join(" and ");
  const old = leaseHistoryAt(run, site).at(-2);
  const moved =
    old?.node === node
      ? `The run has resumed at ${provider}`
      : `The run has moved from ${old?.provider} to ${provider}`;
  const killed = old?.progress?.wasKilled
    ? " The command had not ended within its `grace`, so it may repeat steps."
    : "";
  return (
    (what === "" ? `${moved}. It had saved nothing, so it begins again.` : `${moved}, with its ${what}.`) +
    killed
  );
}
