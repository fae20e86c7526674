import type { Proposal } from "@dekuper/client";
import { formatPathList, type PlannedTrial, type SweepPlan } from "@dekuper/client/internal/runs";
import { describeTrial } from "@dekuper/client/internal/tasks";
import { DekuperError, type Message, msg, option } from "@dekuper/protocol";
import { type Caller, renderForCaller } from "../../output/caller-messages.ts";
import { formatCost, withGpus } from "../../output/format.ts";
import { chosenOffersOf } from "../../runs/plan/offers.ts";

/** The JSON has all trials. */
const MAX_NAMED_TRIALS = 12;

/** Returns a sweep's extra plan lines: what happens to its earlier trials, and the maximum cost of the new ones. */
export function describeSweep(proposal: Proposal, caller?: Caller): string[] {
  const { task, token, trials, price, gpu, sweep } = proposal;
  const cheapest = chosenOffersOf(proposal)?.ratePerHour;
  const naming = (subject: string): string => withGpus(subject, { gpu, workers: task.spec.workers });
  const isWhole = trials === (sweep?.trials.length ?? trials);
  const subject =
    trials === 1
      ? `The ${naming(isWhole ? "trial" : "trial to launch")} costs`
      : `${isWhole ? "All" : "The"} ${trials} ${naming(isWhole ? "trials" : "trials to launch")} cost`;
  return [
    ...(sweep && caller ? describeEarlierTrials(sweep, caller) : []),
    ...(price && trials > 0
      ? [`${subject} ${formatCost(price.atMost * BigInt(trials), token)} at most.`]
      : []),
    ...(price && trials > 0 && cheapest !== undefined && price.ratePerHour > cheapest
      ? [`That allows for other providers, at up to ${formatCost(price.ratePerHour, token)} an hour.`]
      : []),
  ];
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
    const labels = trials.filter(isMeant).map(({ name, values }) => `${name} (${describeTrial(values)})`);
    return labels.length === 0 ? undefined : `${head}: ${formatPathList(labels, MAX_NAMED_TRIALS)}.`;
  };
  const resumable = trials.flatMap(({ name, canResume }) => (canResume ? name : []));
  const lines: (Message | string | false | undefined)[] = [
    line("Keeping what has succeeded", ({ action }) => action === "keep"),
    unseenInputs.length > 0 &&
      `Dekuper cannot see changes in ${new Intl.ListFormat("en").format(unseenInputs)}.`,
    trials.some(({ action }) => action === "keep") &&
      msg`To run the kept trials again, add ${option("rerun")}.`,
    line("Following what is under way", ({ action }) => action === "follow"),
    line("Resuming", ({ action }) => action === "resume"),
    ...Object.entries(REASONS).map(([why, head]) =>
      line(head, ({ action, reason }) => action === "launch" && reason === why),
    ),
    changedInputs.length > 0 && `Changed files: ${formatPathList(changedInputs)}.`,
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
