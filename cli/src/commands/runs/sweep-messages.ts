import type { Proposal } from "@dekuper/client";
import { formatCost, withGpus } from "../../output/format.ts";

/** Returns a sweep's extra plan lines: the maximum total cost, and a hint if no file of the task reads a swept variable. */
export function describeSweep({ task, token, trials, price, gpu }: Proposal): string[] {
  const isUnread = task.warnings?.some(({ kind }) => kind === "sweep-not-read");
  return [
    ...(isUnread ? ["Quote a variable for your own shell, as in: train.py -- --lr '$lr'"] : []),
    ...(price
      ? [
          `All ${trials} ${withGpus("trials", { gpu, workers: task.spec.workers })} cost ${formatCost(price.atMost * BigInt(trials), token)} at most.`,
        ]
      : []),
  ];
}
