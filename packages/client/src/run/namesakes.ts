import { DekuperError } from "@dekuper/protocol";
import { hasFirstFormatSaves } from "../model/older-formats/save-format.ts";
import { asFirstRelease } from "../task/older-formats/first-release.ts";
import { isSameWork } from "../task/same-work.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import { type InternalOverview, type RunOverview, recordIn } from "./overview.ts";
import { isOutsideScope, type Named, otherProjectOf } from "./projects.ts";
import { labelOf, type RunRecord } from "./record.ts";
import { revealSharedSecrets } from "./secrets.ts";
import { restoreTask } from "./stored-task.ts";

/** An active run that has the same name as a task that is about to be ordered. */
export interface Namesake {
  readonly run: RunOverview;
  /** Whether the run executes the same task. Only the machine that started the run can tell. */
  readonly work: "same" | "changed" | "unknown";
  /** The folder of the run's project, if that is not the task's. */
  readonly otherProject?: string | undefined;
}

/** What to do if a run of the same name is already active. */
export type IfRunningChoice = "follow" | "replace" | "both";

/** Tells whether a run has this name, allowing for the fact that the chain truncates long names. */
export function hasName(
  { name: own, record }: Pick<InternalOverview, "name" | "record">,
  name: string,
): boolean {
  if (record !== undefined && record.foreign === undefined) return own === name;
  return labelOf(own) === labelOf(name);
}

/** Returns the active runs with this name, whichever key or machine started them. */
export const namesakesOf = (runs: readonly InternalOverview[], name: string): Namesake[] =>
  runs.filter((run) => run.isActive && hasName(run, name)).map((run) => ({ run, work: "unknown" }));

/**
 * Returns the active runs whose name a task would take. Another project's run has its own `train`, unless it is a copy that
 * does the very same work.
 */
export async function namesakesOfTask(
  account: Account,
  runs: readonly InternalOverview[],
  { origin, trial }: Omit<Named, "name">,
  task: PreparedTask,
  signal?: AbortSignal,
): Promise<Namesake[]> {
  const { name } = task.spec;
  const found: Namesake[] = [];
  for (const { run } of namesakesOf(runs, name)) {
    const record = recordIn(run);
    const work = await compareWork(account, record, task, signal);
    if (work !== "same" && isOutsideScope({ record }, { name, origin, trial })) continue;
    const otherProject = otherProjectOf(record, origin);
    found.push({ run, work, ...(otherProject && { otherProject }) });
  }
  return found;
}

/** Tells whether a run executes the same work as a task. */
export async function compareWork(
  account: Account,
  record: RunRecord | undefined,
  task: PreparedTask,
  signal?: AbortSignal,
): Promise<Namesake["work"]> {
  if (record === undefined || record.foreign !== undefined) return "unknown";
  const { key } = account.access(record.consumer);
  // A task that cannot be rebuilt counts as changed, so the user decides.
  const stored =
    record.run ?? (await restoreTask(account, await account.reveal(record), signal).catch(() => undefined));
  if (stored === undefined) return "changed";
  const run = revealSharedSecrets(stored, task, key);
  if (await isSameWork(run, task, signal)) return "same";
  const isOld = record.run !== undefined && hasFirstFormatSaves(record.run);
  return isOld && (await isSameWork(run, asFirstRelease(task, run), signal)) ? "same" : "changed";
}

/**
 * Thrown instead of ordering when runs of the same name are active. `isLate` means that they started while this task was
 * waiting or uploading.
 */
export class RunExists extends DekuperError {
  readonly namesakes: readonly Namesake[];

  constructor(namesakes: readonly Namesake[], isLate = false) {
    const ids = namesakes.map(({ run }) => run.taskId.slice(0, 10));
    const name = namesakes[0]?.run.name;
    const state = isLate ? "was started elsewhere in the meantime" : "is running already";
    const other = namesakes.find(({ otherProject }) => otherProject !== undefined)?.otherProject;
    super("RUN_EXISTS", `${name} ${state}${other ? ` in the project ${other}` : ""}: ${ids.join(", ")}.`, {
      details: { name, ...(ids.length === 1 && { run: ids[0] }) },
      ...(!isLate && {
        hint: other
          ? "Give this run another name, or say with `ifRunning` to pay for both."
          : "Say with `ifRunning` whether to follow it, to replace it, or to pay for both.",
      }),
    });
    this.namesakes = isLate ? [] : namesakes;
  }
}
