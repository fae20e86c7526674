import { type FindingOptions, settleFindings } from "../../model/findings.ts";
import type { Run } from "../../model/run.ts";
import { startRun } from "./order.ts";
import type { StartOptions } from "./start-options.ts";

/** `startRun` for a program that launches without admission, where the task's findings would otherwise be settled. */
export async function startCheckedRun(options: StartOptions & FindingOptions): Promise<Run> {
  const { task, allow = [] } = options;
  await settleFindings(task.warnings ?? [], { ...options, allow: [...allow, ...(task.allow ?? [])] });
  return startRun(options);
}
