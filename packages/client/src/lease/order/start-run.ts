import { type FindingOptions, settleFindings } from "../../model/findings.ts";
import type { Run } from "../../model/run.ts";
import { orderRun } from "./order.ts";
import type { StartOptions } from "./start-options.ts";

/** Orders a task for a program that launches without admission, where its findings would otherwise be settled. */
export async function startRun(options: StartOptions & FindingOptions): Promise<Run> {
  const { task, allow = [] } = options;
  await settleFindings(task.warnings ?? [], { ...options, allow: [...allow, ...(task.allow ?? [])] });
  return orderRun(options);
}
