/**
 * Runs the background work that protects a run, such as copies and stops.
 *
 * Each duty is either succeeding, or reported as a condition with its cause and its start. All of them go through `attempt`, which
 * backs off after a failure and keeps a brief fault quiet.
 */

import { type Clock, systemClock, unixSecondsOf } from "../base/clock.ts";
import { backoff } from "../base/polling.ts";
import {
  type Condition,
  conditionOf,
  type Duty,
  type DutyType,
  dutyKey,
  type Failure,
  isWorthReporting,
} from "../model/conditions.ts";
import { storedError } from "../model/stored-error.ts";
import { isDistrust } from "../model/trust.ts";

const DEFAULT_BACKOFF = backoff(1_000, 30_000);
/** Billing continues while a stop or a key is waiting. A grant may sign thousands of URLs. */
const BACKOFFS: Partial<Record<DutyType, typeof DEFAULT_BACKOFF>> = {
  stop: backoff(1_000, 15_000),
  "key-delivery": backoff(100, 2_000),
  "bucket-grant": backoff(15_000, 60_000),
  chain: backoff(5_000, 5_000),
};
/** A duty that has not succeeded this long after a failure is reported, even if its retry is still in progress. */
const SLOW_RETRY_SECONDS = 180;
/** A failure this soon after a takeover continues the previous supervisor's condition. */
const INHERITANCE_SECONDS = 300;

export interface DutyChange {
  /**
   * - `faltered`: the first failure, which the user need not hear of yet
   * - `failing`: the condition is new, or has a new cause
   * - `recovered`: the duty has succeeded again
   * - `withdrawn`: the duty is no longer needed
   */
  readonly kind: "faltered" | "failing" | "recovered" | "withdrawn";
  readonly condition: Condition;
}

interface Fault {
  readonly condition: Condition;
  readonly isReported: boolean;
  readonly tries: number;
  /** Unix time, milliseconds. */
  readonly retryAt: number;
}

interface DutyState {
  readonly duty: Duty;
  lastSuccessAt?: number;
  fault?: Fault | undefined;
}

export type Outcome =
  | { readonly kind: "done" }
  | { readonly kind: "skipped" }
  | { readonly kind: "failed"; readonly error: unknown };

interface PersistOptions {
  readonly signal?: AbortSignal | undefined;
  /** Checked before each try. */
  isNeeded?(): boolean;
  /** Checked after each failure. By default, every error is retried. */
  mayRetry?(error: unknown, tries: number): boolean;
}

export class Duties {
  /** The id that remedies use for the run. */
  runId: string;
  readonly #clock: Clock;
  readonly #onChange: ((change: DutyChange) => void) | undefined;
  readonly #states = new Map<string, DutyState>();
  #inherited = { conditions: new Map<string, Condition>(), until: 0 };

  constructor(runId: string, clock = systemClock, onChange?: (change: DutyChange) => void) {
    this.runId = runId;
    this.#clock = clock;
    this.#onChange = onChange;
  }

  /** Tries `work` once, unless the duty is backing off. It never throws, and an abort is no failure. */
  async attempt(duty: Duty, work: () => Promise<unknown>, signal?: AbortSignal): Promise<Outcome> {
    if (this.delayOf(duty) > 0) return { kind: "skipped" };
    const state = this.#stateOf(duty);
    const isWithdrawn = (): boolean => this.#states.get(dutyKey(duty)) !== state;
    try {
      await work();
      if (!isWithdrawn()) this.succeeded(duty);
      return { kind: "done" };
    } catch (error) {
      if (signal?.aborted) return { kind: "skipped" };
      if (!isWithdrawn()) this.failed(duty, error);
      return { kind: "failed", error };
    }
  }

  /** Repeats `attempt` until the work is done, is not needed, or may not be retried. It never throws. */
  async persist(
    duty: Duty,
    work: () => Promise<unknown>,
    { signal, isNeeded, mayRetry }: PersistOptions = {},
  ): Promise<Outcome> {
    for (let tries = 1; !signal?.aborted && isNeeded?.() !== false; tries++) {
      this.hurry(duty);
      const outcome = await this.attempt(duty, work, signal);
      if (outcome.kind !== "failed" || mayRetry?.(outcome.error, tries) === false) return outcome;
      await this.#clock.sleep(this.delayOf(duty), signal).catch(() => undefined); // an abort ends the loop
    }
    return { kind: "skipped" };
  }

  /** Records a failure. `isFinal` means that nothing will try again, so the user is told immediately. */
  failed(duty: Duty, error: unknown, isFinal = false): void {
    const state = this.#stateOf(duty);
    const { fault: before, lastSuccessAt } = state;
    const [now, failure] = [unixSecondsOf(this.#clock), failureOf(error)];
    const isHeir = lastSuccessAt === undefined && now < this.#inherited.until;
    const earlier = before?.condition ?? (isHeir ? this.#inherited.conditions.get(dutyKey(duty)) : undefined);
    const since = earlier?.since ?? now;
    const times = { since, lastSuccessAt: lastSuccessAt ?? earlier?.lastSuccessAt };
    const condition = conditionOf({ ...duty, ...times, ...(isFinal && { isFinal }) }, failure, this.runId);
    const isReported = before?.isReported || isFinal || isWorthReporting(duty, failure, now - since);
    const tries = (before?.tries ?? 0) + 1;
    // A refusal by the trust policy can last for days, and each try reads the chain.
    const delayOf = (isDistrust(error) ? undefined : BACKOFFS[duty.type]) ?? DEFAULT_BACKOFF;
    const retryAt = this.#clock.now() + delayOf(tries);
    state.fault = { condition, isReported, tries, retryAt };
    if (isReported && (!before?.isReported || isFinal || before.condition.code !== condition.code))
      this.#onChange?.({ kind: "failing", condition });
    else if (before === undefined) this.#onChange?.({ kind: "faltered", condition });
  }

  succeeded(duty: Duty): void {
    const state = this.#stateOf(duty);
    const { fault } = state;
    state.fault = undefined;
    state.lastSuccessAt = unixSecondsOf(this.#clock);
    if (fault !== undefined) this.#onChange?.({ kind: "recovered", condition: fault.condition });
  }

  /** Forgets the duties of a type, a lease or both, and ignores their attempts in progress. Final conditions stay. */
  withdraw({ type, lease }: Partial<Duty>): void {
    for (const [key, { duty, fault }] of this.#states) {
      if ((type ?? duty.type) !== duty.type || (lease ?? duty.lease) !== duty.lease) continue;
      if (fault?.condition.isFinal) continue;
      this.#states.delete(key);
      if (fault !== undefined) this.#onChange?.({ kind: "withdrawn", condition: fault.condition });
    }
  }

  /** Returns the milliseconds until a duty may be tried again. */
  delayOf(duty: Duty): number {
    return Math.max(0, (this.#states.get(dutyKey(duty))?.fault?.retryAt ?? 0) - this.#clock.now());
  }

  /** Ends a duty's current delay. With `startsOver`, the following delays are short again. */
  hurry(duty: Duty, startsOver = false): void {
    const state = this.#states.get(dutyKey(duty));
    if (state?.fault) state.fault = { ...state.fault, retryAt: 0, ...(startsOver && { tries: 0 }) };
  }

  /** Reports the duties whose retry takes too long to wait for. Call it regularly. */
  reportSlowRetries(): void {
    for (const state of this.#states.values()) {
      const { fault } = state;
      if (fault === undefined || fault.isReported) continue;
      if (unixSecondsOf(this.#clock) - fault.condition.since < SLOW_RETRY_SECONDS) continue;
      state.fault = { ...fault, isReported: true };
      this.#onChange?.({ kind: "failing", condition: fault.condition });
    }
  }

  /**
   * Starts over from another process's conditions. A final one stands until its duty succeeds. The others return, with their
   * original start, if their duty fails again.
   */
  inherit(conditions: readonly Condition[]): void {
    this.#states.clear();
    this.#inherited = {
      conditions: new Map(conditions.map((condition) => [dutyKey(condition), condition])),
      until: unixSecondsOf(this.#clock) + INHERITANCE_SECONDS,
    };
    for (const condition of conditions.filter(({ isFinal }) => isFinal))
      this.#stateOf(condition).fault = { condition, isReported: true, tries: 0, retryAt: 0 };
  }

  #stateOf(duty: Duty): DutyState {
    const state = this.#states.get(dutyKey(duty)) ?? { duty };
    this.#states.set(dutyKey(duty), state);
    return state;
  }
}

function failureOf(error: unknown): Failure {
  const isTimeout = error instanceof Error && error.name === "TimeoutError";
  return { ...storedError(error), ...(isTimeout && { code: "TIMED_OUT" }) };
}
