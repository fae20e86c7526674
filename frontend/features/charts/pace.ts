import { type AttemptSteps, costOf, formatCost, formatSeconds, type Token } from "@dekuper/protocol";

/** Minimum time over which steps must be measured before their speed is estimated. */
const MIN_MEASURED_SECONDS = 60;

interface PaceInputs {
  /** The step timings of the current attempt, as measured by its provider. */
  readonly steps: AttemptSteps | undefined;
  /** The total number of training steps, if the log states it. */
  readonly total: number | undefined;
  readonly ratePerHour: bigint;
  /** When the run reaches its time limit, in Unix seconds. */
  readonly timeLimitAt?: number | undefined;
}

/** Describes what further steps will cost at the current speed. It estimates the finish only if the log states a total. */
export function describePace(
  { steps, total = 0, ratePerHour, timeLimitAt }: PaceInputs,
  token: Token,
): string | undefined {
  const { first = 0, last = 0, firstAt = 0, lastAt = 0 } = steps ?? {};
  if (last <= first || lastAt - firstAt < MIN_MEASURED_SECONDS || last === total) return undefined;
  const secondsEach = (lastAt - firstAt) / (last - first);
  const cost = (count: number): string =>
    formatCost(costOf(ratePerHour, Math.ceil(count * secondsEach)), token);
  const number = (count: number): string => Math.floor(count).toLocaleString("en");
  if (total < last) {
    const count = 10 ** Math.floor(Math.log10(last - first));
    return `At this pace, ${count === 1 ? "a step costs" : `${number(count)} steps cost`} about ${cost(count)}.`;
  }
  const reachable = last + ((timeLimitAt ?? Number.POSITIVE_INFINITY) - lastAt) / secondsEach;
  if (reachable < total)
    return `At this pace, the time limit ends the run near step ${number(Math.max(last, reachable))} of ${number(total)}.`;
  const time = formatSeconds(Math.ceil((total - last) * secondsEach));
  return `At this pace, about ${time} and ${cost(total - last)} more to step ${number(total)}.`;
}
