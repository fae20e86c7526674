/**
 * The view of a run that needs neither the chain nor a provider. It is all that the command and the app learn of a stored
 * record, so a change of the stored format ends in `localRunOf`.
 */

import type { EndReason, TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Run } from "../model/run.ts";
import type { StoredError } from "../model/stored-error.ts";
import type { TrialValues } from "../task/trials.ts";
import { budgetOf, chosenBudgetOf } from "./budget.ts";
import { type GroupKind, kindOf } from "./groups/record.ts";
import {
  isOpenRequest,
  type Origin,
  type Phase,
  type RunEnd,
  type RunRecord,
  runOf,
  stopRequestOf,
} from "./record.ts";
import { describeAwaited, isPreempted } from "./waiting.ts";

/** A run's place in its sweep, or in its task with roles. */
export interface Membership {
  /** Shared by all members of the group. */
  readonly sweepId: string;
  /** The group's name. */
  readonly sweep: string;
  readonly kind: GroupKind;
  readonly values: TrialValues;
  /** A digest of the code and data that this attempt has. */
  readonly code?: string | undefined;
  /** True if the group's last submission did not have its values. Only a listed run has this. */
  readonly isDropped?: boolean | undefined;
  /** Its place among the trials that were submitted together, from 1. */
  readonly position: number;
  /** Set in a task with roles. `name` is its host name, such as `rollout-0`. */
  readonly replica?: { readonly name: string; readonly role: string; readonly seat: number } | undefined;
}

/** What the user asked for, before it was fitted to a provider's machine. */
export interface SubmittedSettings {
  readonly spec: TaskSpec;
  /** The task's own `budget`, before any extension raised it. */
  readonly budget: bigint | undefined;
  /** The first few paths that were excluded from the upload. */
  readonly excludedPaths: readonly string[];
}

/** Why a run has no provider. It means something only in the phases `waiting` and `replacing`. */
export interface Wait {
  /** What a first order waits for, such as `a free provider`. */
  readonly awaited: string;
  /** Why the last search failed, if it will be repeated. */
  readonly refusal: StoredError | undefined;
  readonly isPreempted: boolean;
}

/** Amounts are in token base units. */
export interface LocalRun {
  /** The id of the run's handle. Unlike the id of its order, it stays the same from the submission to the end. */
  readonly id: Hex;
  readonly name: string;
  /** The phase in which the last supervisor left the run. The overview's is checked against the chain. */
  readonly phase: Phase;
  readonly end: RunEnd | undefined;
  /** The id of the first order, once that is known to be mined. */
  readonly taskId: Hex | undefined;
  /** False if this machine has only attached to another machine's run. */
  readonly isOwn: boolean;
  /** What the front end said about the run's project when it submitted the run. */
  readonly origin: Origin;
  readonly trial: Membership | undefined;
  /** The id of the run that this one resumes. */
  readonly resumes: Hex | undefined;
  readonly submitted: SubmittedSettings | undefined;
  /** The run with its providers and its spec, from the moment that this machine sends its first order. */
  readonly launched: Run | undefined;
  /** The most that the run may cost, with its extensions. */
  readonly budget: bigint | undefined;
  /** The hourly price that the user has agreed to. */
  readonly agreedRate: bigint | undefined;
  readonly wait: Wait;
  /** Who supervises the run. A controller is `starting` until its first report. */
  readonly control: "local" | "starting" | "controller";
  /** True while an order is sent, and not yet known to be mined. */
  readonly isOrdering: boolean;
  /** True while a stop, an extension or a move is unconfirmed. */
  readonly hasOpenRequest: boolean;
  /** Why the run was told to stop, if it was. */
  readonly stopReason: EndReason | undefined;
  readonly hasCheckpoint: boolean;
  /** The folder for the run's result. */
  readonly folder: string | undefined;
  /** `failing` if a download has been tried, and has not succeeded. */
  readonly download: "none" | "failing" | "done";
  /** True if nothing is left to supervise. */
  readonly isFinished: boolean;
  /** True if only its payments remain. */
  readonly isDeleted: boolean;
}

function controlOf({ controller }: RunRecord): LocalRun["control"] {
  if (controller === undefined || controller.goneAt !== undefined) return "local";
  return controller.toldAt === undefined ? "starting" : "controller";
}

export function localRunOf(record: RunRecord): LocalRun {
  const { id, name, phase, end, origin, resumes, folder, task, trial, terms, pending, retries } = record;
  const retry = [retries.hire, ...Object.values(retries)].find((one) => one?.againAt !== undefined);
  return {
    ...{ id, name, phase, end, origin, resumes, folder },
    taskId: pending?.kind === "first" ? undefined : runOf(record)?.taskId,
    isOwn: record.foreign === undefined,
    trial: trial && {
      sweepId: trial.sweepId,
      sweep: trial.sweep,
      kind: kindOf(trial),
      values: trial.values,
      code: trial.code,
      isDropped: trial.isDropped,
      position: trial.position ?? trial.number,
      replica: trial.replica,
    },
    submitted: task && { spec: task.spec, budget: chosenBudgetOf(record), excludedPaths: task.leftOut ?? [] },
    launched: record.run,
    budget: budgetOf(record),
    agreedRate: terms?.ratePerHour === undefined ? undefined : BigInt(terms.ratePerHour),
    wait: { awaited: describeAwaited(record), refusal: retry?.error, isPreempted: isPreempted(record) },
    control: controlOf(record),
    isOrdering: pending !== undefined,
    hasOpenRequest: record.wishes.some(isOpenRequest),
    stopReason: stopRequestOf(record)?.why,
    hasCheckpoint: record.saved?.hasCheckpoint === true,
    download: record.isDelivered ? "done" : retries.deliver ? "failing" : "none",
    isFinished: record.isClosed === true,
    isDeleted: record.deletion !== undefined,
  };
}
