import { type AttemptSteps, costOf, formatCost, formatSeconds, type Token } from "@dekuper/protocol";

/** Steps tell their pace after this many seconds. */
const MIN_SECONDS = 60;

interface Pace {
  /** Of the attempt that runs, as its provider has timed them. */
  readonly steps: AttemptSteps | undefined;
  /** The number of all steps, if the log names it. */
  readonly total: number | undefined;
  readonly ratePerHour: bigint;
  /** Unix time. */
  readonly timeLimitAt?: number | undefined;
}

/** Says what further steps will cost. It names a goal only if the log does. */
export function describePace(
  { steps, total = 0, ratePerHour, timeLimitAt }: Pace,
  token: Token,
): string | undefined {
  const { first = 0, last = 0, firstAt = 0, lastAt = 0 } = steps ?? {};
  if (last <= first || lastAt - firstAt < MIN_SECONDS || last === total) return undefined;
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
