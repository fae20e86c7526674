import type { Address, Hex } from "viem";
import type { PreparedTask } from "../task/task.ts";
import type { TrialValues } from "../task/trials.ts";
import type { Access } from "./account.ts";
import type { SupervisorEvent } from "./events.ts";
import type { Choice, Namesake } from "./namesakes.ts";
import type { RunOverview } from "./overview.ts";
import type { Proposal } from "./proposal.ts";
import type { Origin } from "./record.ts";
import type { Questions } from "./steps/context.ts";

/** A task that the user wants to run. */
export interface Submission {
  readonly origin: Origin;
  /** Reads the task for one key of the account. `salt` is that of the data which it goes on with. */
  load(access: Access, salt: Hex | undefined): Promise<PreparedTask>;
  /** Where its result goes. */
  readonly to?: string | undefined;
  /** Set for a trial of a sweep. */
  readonly trial?:
    | { readonly sweep: string; readonly number: number; readonly values: TrialValues }
    | undefined;
}

export interface RunOptions extends Questions {
  /** Goes on from the newest work that a run of this name and project has saved, or from the run with this name or id. */
  readonly resume?: boolean | string | undefined;
  /** With `resume`: goes on from what that run had saved before its commands started again. */
  readonly earlier?: boolean | undefined;
  /** Waits if all providers are busy. */
  readonly wait?: boolean | undefined;
  /** Hires a controller, which supervises the run while this machine is off. The task needs a `budget`. See docs/managed.md. */
  readonly managed?: boolean | undefined;
  /** The nodes that may run the controller, and so could take the budget. Default: the task's `only`, or those of a closed market. */
  readonly controller?: readonly Address[] | undefined;
  /**
   * What to do while a run of the same name is active. Default: follow it if the task has not changed, and else throw
   * `RUN_EXISTS`. A function gets that default as `preset`.
   */
  readonly ifRunning?:
    | Choice
    | ((namesakes: readonly Namesake[], preset: "follow" | undefined) => Promise<Choice | undefined>)
    | undefined;
  /** Called before anything is stopped or paid, also if the proposal has a `problem`. Throw to call the run off. */
  readonly confirm?: ((proposal: Proposal) => Promise<void>) | undefined;
  /** Called before a run of the same task, whose provider was lost a while ago, hires again. Throw to call that off. */
  readonly confirmRevival?: ((run: RunOverview) => Promise<void>) | undefined;
  /** Gets all events, also those before the run has a provider. */
  readonly onEvent?: ((event: SupervisorEvent) => unknown) | undefined;
  /** Ends this program's work on the run. Once it is ordered or waits, the run itself goes on. */
  readonly signal?: AbortSignal | undefined;
  /** Who is named as having stopped a run. Default: `program`. */
  readonly by?: string | undefined;
}

export const say = async ({ onEvent }: RunOptions, words: string, isWarning = false): Promise<void> =>
  void (await onEvent?.({ kind: "message", words, isWarning }));

export const busyWith = async ({ onEvent }: RunOptions, doing: string): Promise<void> =>
  void (await onEvent?.({ kind: "activity", doing }));

/** The beginning of a run's id, as people type it. */
export const shortIdOf = ({ id }: Pick<RunOverview, "id">): string => id.slice(0, 10) + id.slice(66);
