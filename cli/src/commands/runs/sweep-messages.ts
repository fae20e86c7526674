import type { Proposal } from "@dekuper/client";
import { formatPathList, type PlannedTrial, type SweepPlan } from "@dekuper/client/internal/runs";
import {
  COMMAND_KEY,
  describeTrial,
  formatCount,
  isJobList,
  sweptNamesOf,
} from "@dekuper/client/internal/tasks";
import { DekuperError, type Message, msg, option } from "@dekuper/protocol";
import { type Caller, renderForCaller } from "../../output/caller-messages.ts";
import { formatCost, withGpus } from "../../output/format.ts";
import { chosenOffersOf } from "../../runs/plan/offers.ts";
import { abbreviate } from "./sweep-table.ts";

/** The JSON has all trials. */
const MAX_NAMED_TRIALS = 3;
const MAX_SHOWN_VALUES = 6;
const MAX_LABEL_LENGTH = 40;

/** Returns a sweep's extra plan lines: what happens to its earlier trials, and the maximum cost of the new ones. */
export function describeSweep(proposal: Proposal, caller?: Caller): string[] {
  const { task, token, trials, price, gpu, sweep } = proposal;
  const cheapest = chosenOffersOf(proposal)?.ratePerHour;
  const naming = (subject: string): string => withGpus(subject, { gpu, workers: task.spec.workers });
  const isWhole = trials === (sweep?.trials.length ?? trials);
  const noun = isJobList(sweep?.trials ?? []) ? "job" : "trial";
  const subject =
    trials === 1
      ? `The ${naming(isWhole ? noun : `${noun} to launch`)} costs`
      : `${isWhole ? "All" : "The"} ${formatCount(trials)} ${naming(isWhole ? `${noun}s` : `${noun}s to launch`)} cost`;
  return [
    ...(sweep && isWhole && trials > 1 ? describeValues(sweep.trials) : []),
    ...(sweep && caller ? describeEarlierTrials(sweep, caller) : []),
    ...(price && trials > 0
      ? [`${subject} ${formatCost(price.atMost * BigInt(trials), token)} at most.`]
      : []),
    ...(price && trials > 0 && cheapest !== undefined && price.ratePerHour > cheapest
      ? [`That allows for other providers, at up to ${formatCost(price.ratePerHour, token)} an hour.`]
      : []),
  ];
}

/** Shows how the values were read, so that a wrong split is seen before it is paid for. */
function describeValues(trials: readonly PlannedTrial[]): string[] {
  return sweptNamesOf(trials).flatMap((name) => {
    if (name === COMMAND_KEY) return [];
    const values = [...new Set(trials.map(({ values }) => values[name] ?? ""))];
    const shown =
      values.length > MAX_SHOWN_VALUES ? [...values.slice(0, 2), "…", ...values.slice(-1)] : values;
    const texts = shown.map((value) => abbreviate(value, MAX_LABEL_LENGTH));
    return `${name} has ${formatCount(values.length)} value${values.length > 1 ? "s" : ""}: ${texts.join(" | ")}`;
  });
}

const REASONS: Readonly<Record<NonNullable<PlannedTrial["reason"]>, string>> = {
  unfinished: "Starting over, after no success",
  changed: "Starting over, with changed code, data or settings",
  "result-gone": "Starting over, because the result is gone",
  rerun: "Running again",
};

/** Says which trials are kept, followed, resumed or repeated. A sweep without a history gets no lines. */
export function describeEarlierTrials(
  { trials, changedInputs, unseenInputs, stillRunning }: SweepPlan,
  caller: Caller,
): string[] {
  const line = (head: string, isMeant: (trial: PlannedTrial) => boolean): string | undefined => {
    const labels = trials
      .filter(isMeant)
      .map(({ name, values }) => `${name} (${abbreviate(describeTrial(values), MAX_LABEL_LENGTH)})`);
    return labels.length === 0 ? undefined : `${head}: ${formatPathList(labels, MAX_NAMED_TRIALS)}.`;
  };
  const resumable = trials.flatMap(({ name, canResume }) => (canResume ? name : []));
  const lines: (Message | string | false | undefined)[] = [
    line("Keeping what has succeeded", ({ action }) => action === "keep"),
    unseenInputs.length > 0 &&
      `Dekuper cannot see changes in ${new Intl.ListFormat("en").format(unseenInputs)}.`,
    trials.some(({ action }) => action === "keep") &&
      trials.every(({ reason }) => reason !== "unfinished") &&
      msg`To run the kept trials again, add ${option("rerun")}.`,
    line("Following what is under way", ({ action }) => action === "follow"),
    line("Resuming", ({ action }) => action === "resume"),
    ...Object.entries(REASONS).map(([why, head]) =>
      line(head, ({ action, reason }) => action === "launch" && reason === why),
    ),
    changedInputs.length > 0 && `Changed files: ${formatPathList(changedInputs)}.`,
    trials.some(({ canKeep }) => canKeep) &&
      msg`To keep what has succeeded, and run only the rest, add ${option("only-failed")}.`,
    resumable.length > 0 &&
      msg`With ${option("resume")}, ${formatPathList(resumable)} would continue from the last save.`,
    stillRunning.length > 0 &&
      msg`Still running with other values: ${formatPathList(stillRunning)}. To stop that, add ${option("replace")}.`,
    trials.every(({ action }) => action === "keep" || action === "follow") && "There is nothing to launch.",
  ];
  return lines.flatMap((one) => (one ? renderForCaller(caller, one) : []));
}

export const rerunWithoutSweepError = (): DekuperError =>
  new DekuperError(
    "USAGE",
    "--rerun goes with a sweep or a job array. A single run is always launched again.",
  );
