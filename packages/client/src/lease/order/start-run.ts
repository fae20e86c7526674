import { type FindingOptions, settleFindings } from "../../model/findings.ts";
import type { Run } from "../../model/run.ts";
import { noPolicyError } from "../../model/trust.ts";
import { orderRun } from "./order.ts";
import type { StartOptions } from "./start-options.ts";

/**
 * Orders a task for a program that launches without admission. Like admission, it stops at the task's findings, and at
 * strangers whom the user has not accepted, unless the program judges each node with `confirmProvider`.
 */
export async function startRun(options: StartOptions & FindingOptions): Promise<Run> {
  const { task, allow = [] } = options;
  await settleFindings(task.warnings ?? [], { ...options, allow: [...allow, ...(task.allow ?? [])] });
  const stranger = options.offers.find(({ trust }) => trust?.needsConsent);
  if (stranger !== undefined && options.confirmProvider === undefined) throw noPolicyError(stranger.node);
  return orderRun(options);
}
