import type { Address } from "viem";

/**
 * How a lease went, from the consumer's point of view.
 * - `delivered`: the node ran it to an orderly end, whatever became of the command
 * - `failed`: the node lost the work, or never started it
 * - `withheld`: the node ended the lease and fell silent, which is a failure until its result arrives
 * - `excused`: there may be no result, but the node is not to blame
 */
export type Verdict = (typeof VERDICTS)[number];
const VERDICTS = ["delivered", "failed", "withheld", "excused"] as const;

export interface LeaseVerdict {
  readonly verdict: Verdict;
  /** When the lease ended, as a Unix time. */
  readonly at: number;
  /** For how long the node ran it, in seconds. Unset if only the chain knows. */
  readonly seconds?: number | undefined;
}

export interface LeaseOutcome extends LeaseVerdict {
  /** The lease's `leaseKey`. */
  readonly lease: string;
  readonly node: Address;
}

/** Reads what this machine's supervisors have seen of an account's leases. */
export type OutcomeSource = () => Promise<readonly LeaseOutcome[]>;

const WEEK_SECONDS = 7 * 86_400;
/** An outcome's weight halves in this time. */
export const OUTCOME_HALF_LIFE_SECONDS = WEEK_SECONDS;
/** Older outcomes have no weight. */
export const OUTCOME_MEMORY_SECONDS = 8 * WEEK_SECONDS;
export const MAX_STORED_OUTCOMES = 1_000;

export const isFailure = ({ verdict }: LeaseVerdict): boolean =>
  verdict === "failed" || verdict === "withheld";

/** Checks a verdict that comes from a file or from a controller. */
export function isLeaseVerdict(value: LeaseVerdict | undefined): value is LeaseVerdict {
  const isSeconds = (time: unknown): boolean => typeof time === "number" && time >= 0 && time < 2 ** 32;
  return !!value && VERDICTS.includes(value.verdict) && isSeconds(value.at) && isSeconds(value.seconds ?? 0);
}

/** Selects the outcomes worth storing. Deliveries go first, because the chain has them too, and failures go last. */
export function retainedOutcomes<Outcome extends LeaseOutcome>(
  outcomes: readonly Outcome[],
  now: number,
): Outcome[] {
  const worthOf = (one: Outcome): number => (isFailure(one) ? 2 : Number(one.verdict === "excused"));
  return outcomes
    .filter(({ at }) => now - at < OUTCOME_MEMORY_SECONDS)
    .sort((one, other) => worthOf(other) - worthOf(one) || other.at - one.at)
    .slice(0, MAX_STORED_OUTCOMES);
}
