import type { TaskFile } from "@dekuper/protocol";
import { findingRuleOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { FindingOptions } from "../model/findings.ts";
import { checkedTrustOption, mergeProviderChoices } from "../model/provider-choice.ts";
import { encryptSpecForOrder, type PreparedTask } from "../task/task.ts";
import type { AccountSigner } from "./account.ts";
import type { SupervisorEvent } from "./events.ts";
import type { ControllerSettings } from "./managed/proposal.ts";
import type { IfRunningChoice, Namesake } from "./namesakes.ts";
import type { RunOverview } from "./overview.ts";
import type { Proposal } from "./proposal.ts";
import type { Origin, ReplicaInfo, Trial } from "./record.ts";
import type { ConfirmCallbacks } from "./steps/context.ts";

/** A task that the user wants to run. */
export interface Submission {
  readonly origin: Origin;
  /** Loads the task for one of the account's keys. Pass the `salt` of an earlier run to continue with that run's data. */
  load(access: AccountSigner, salt: Hex | undefined): Promise<PreparedTask>;
  /** @internal For a trial, the file that `load` loads. With it, admission loads one trial and derives the others. */
  readonly file?: TaskFile | undefined;
  /** @internal Keeps the code of a loaded task for a later repeat, and returns the name of that archive. */
  readonly archive?: ((task: PreparedTask) => Promise<string | undefined>) | undefined;
  /** The folder for the result. */
  readonly to?: string | undefined;
  /** Set for a trial of a sweep. */
  readonly trial?: Omit<Trial, "sweepId"> | undefined;
  /** @internal Set for a replica of a role. `budget` is that of the whole group, as the task file has it. */
  readonly replica?: (ReplicaInfo & Pick<TaskFile, "budget">) | undefined;
  /** @internal For a trial, the folder that contains `to` and the other trials' results. */
  readonly results?: SweepFolder | undefined;
}

/** @internal */
export interface SweepFolder {
  /** True if the user has named the folder. Otherwise, existing trials stay in theirs. */
  readonly isChosen: boolean;
  /** Frees a trial's folder by moving the result of the run `id` out of it, and returns the new place. */
  setAside(folder: string, id: Hex): Promise<string>;
}

/** How to launch or attach a run, and the callbacks through which a program answers questions and hears of events. */
export interface RunOptions extends ConfirmCallbacks, ControllerSettings, FindingOptions {
  /** Resumes from the newest work saved by a run of the same name and project. A string selects the run by name or id. */
  readonly resume?: boolean | string | undefined;
  /**
   * Starts with the files of the run or sweep with this name or id, instead of the task file's `after`. If that run is still going, this one
   * waits unbilled, and is ordered only after a success.
   */
  readonly after?: string | undefined;
  /** @internal The id of a run whose result is among the uploaded files. The task inherits its restrictions on providers. */
  readonly derivedFrom?: Hex | undefined;
  /** For a sweep, launches the trials that have succeeded again, instead of keeping them. */
  readonly rerun?: boolean | undefined;
  /** For a sweep, keeps the trials that have succeeded even if the code has changed since, and launches only the others. */
  readonly onlyFailed?: boolean | undefined;
  /** With `resume`, uses the snapshot that the run saved before its commands were restarted. */
  readonly earlier?: boolean | undefined;
  /** With `resume`, goes back to the save before the newest, for a script that cannot load that one. */
  readonly previous?: boolean | undefined;
  /** Admits providers outside the trust policy to this run and its replacements, except blocked ones. They can read its data. */
  readonly trust?: "anyone" | undefined;
  /** @internal Asks whether to accept strangers on a market without a trust policy, and stores a yes in the user's policy. */
  readonly confirmStrangers?: (() => Promise<boolean>) | undefined;
  /** Loads saved files beside the task's secrets, even if a node that is not trusted could have changed them. */
  readonly trustSaved?: boolean | undefined;
  /** Waits if all providers are busy. */
  readonly wait?: boolean | undefined;
  /** @internal Like `wait`, but only if they are busy at submission. A run that fails to launch on a free one then fails at once. */
  readonly waitIfBusy?: boolean | undefined;
  /** @internal Like `wait`, but asks no provider, and does not claim the run. */
  readonly storesAtOnce?: boolean | undefined;
  /** @internal Returns once a run that may wait is stored, even if a provider is free. */
  readonly leavesLaunch?: boolean | undefined;
  /** Launches a controller, which supervises the run while this machine is off. Outside a lab, it needs a `budget`. See docs/guides/overnight.md. */
  readonly managed?: boolean | undefined;
  /**
   * The nodes trusted to run the controller, which could steal the budget. Defaults to the task's `only`, the providers
   * of a closed market, or the nodes from `dekuper trust add`.
   */
  readonly controller?: readonly Address[] | undefined;
  /**
   * What to do if a run of the same name is active. By default, that run is followed if the task is unchanged, and
   * `RUN_EXISTS` is thrown otherwise. A function receives this default as `preset`.
   */
  readonly ifRunning?:
    | IfRunningChoice
    | ((namesakes: readonly Namesake[], preset: "follow" | undefined) => Promise<IfRunningChoice | undefined>)
    | undefined;
  /** Called before anything is stopped or paid for, even if the proposal has a `problem`. Throw to cancel the run. */
  readonly confirm?: ((proposal: Proposal) => Promise<void>) | undefined;
  /** Called before a new provider is ordered for an earlier run of this task that lost its provider. Throw to cancel. */
  readonly confirmRevival?: ((run: RunOverview) => Promise<void>) | undefined;
  /** Receives all events, including those from before the run has a provider. */
  readonly onEvent?: ((event: SupervisorEvent) => unknown) | undefined;
  /** Aborts this program's work on the run. A run that is already ordered or waiting continues. */
  readonly signal?: AbortSignal | undefined;
  /** The name to record as having stopped the run. Default: `program`. */
  readonly by?: string | undefined;
}

export const mayWait = (
  { trial, replica }: Pick<Submission, "trial" | "replica">,
  { inheritance }: PreparedTask,
  { wait, managed, storesAtOnce }: RunOptions,
): boolean =>
  (wait || managed || storesAtOnce) === true ||
  (trial !== undefined && !replica?.isRequired) ||
  inheritance?.isPending === true;

/** Returns a submission whose task carries the options `trust` and `allow`, which is how they get into the run's record. */
export function withUserConsent(
  submission: Submission,
  options: Pick<RunOptions, "trust" | "allow">,
): Submission {
  const { allow } = options;
  const trust = checkedTrustOption(options.trust);
  return {
    ...submission,
    load: async (access, salt) => {
      const task = await submission.load(access, salt);
      return withOverridesForPod(access, {
        ...task,
        ...(trust && { choice: mergeProviderChoices(task.choice, { trust }) }),
        ...(allow && { allow: [...(task.allow ?? []), ...allow] }),
      });
    },
  };
}

async function withOverridesForPod({ key }: AccountSigner, task: PreparedTask): Promise<PreparedTask> {
  const kinds = new Set(task.allow?.filter((kind) => findingRuleOf(kind)?.isInPod));
  if (kinds.size === 0) return task;
  const env = { ...task.spec.env, ALLOWED_FINDINGS: [...kinds].sort().join(",") };
  return { ...task, ...(await encryptSpecForOrder(key, { ...task.spec, env }, task.prepaid)) };
}

export const reportMessage = async (
  { onEvent }: RunOptions,
  words: string,
  isWarning = false,
): Promise<void> => void (await onEvent?.({ kind: "message", words, isWarning }));

export const reportActivity = async ({ onEvent }: RunOptions, doing: string): Promise<void> =>
  void (await onEvent?.({ kind: "activity", doing }));

/** Returns the abbreviated run id that users type. */
export const shortIdOf = ({ id }: Pick<RunOverview, "id">): string => id.slice(0, 10) + id.slice(66);
