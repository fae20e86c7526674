/** `--shard` and `--budget`, which choose a part of the suites by their record. */
import type { TestRecord } from "./record.ts";
import type { Cost, Suite } from "./suite.ts";

type Costs = Pick<TestRecord, "entryOf">;

/** A guess for a suite that has never passed. */
export const UNKNOWN_COST = { wallSeconds: 180, cpuSeconds: 120 } as const;

export const estimateOf = (suite: Suite, record: Costs): Omit<Cost, "memoryMiB"> =>
  record.entryOf(suite) ?? UNKNOWN_COST;

/** Returns one part, such as "1/2". Each suite, from the dearest down, joins the part that has the least CPU time so far. */
export function shardOf(suites: readonly Suite[], shard: string, record: Costs): Suite[] {
  const [number = 0, count = 0] = /^(\d+)\/(\d{1,3})$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (number < 1 || number > count)
    throw new Error(`--shard: got "${shard}", expected a part such as 1/2 or 2/2.`);
  const costOf = (suite: Suite): number => estimateOf(suite, record).cpuSeconds;
  const loads = new Array<number>(count).fill(0);
  const own = new Set<Suite>();
  for (const suite of suites.toSorted((a, b) => costOf(b) - costOf(a))) {
    const least = Math.min(...loads);
    const part = loads.indexOf(least);
    loads[part] = least + costOf(suite);
    if (part === number - 1) own.add(suite);
  }
  return suites.filter((suite) => own.has(suite));
}

/** Returns the seconds of a text such as "40m" or "1h30m". */
export function parseBudget(text: string): number {
  const [, hours = 0, minutes = 0, seconds = 0] =
    /^(?:(\d{1,2})h)?(?:(\d{1,4})m)?(?:(\d{1,5})s)?$/.exec(text) ?? [];
  const total = 3_600 * Number(hours) + 60 * Number(minutes) + Number(seconds);
  if (total === 0) throw new Error(`--budget: got "${text}", expected a time such as 40m or 1h30m.`);
  return total;
}

/**
 * Returns the suites that may fit into the time, stalest first. It takes half as many again as the cores can run, since this machine
 * may be faster than the recorded one, but not all, since each must be prepared.
 */
export function stalestWithin(
  suites: readonly Suite[],
  { seconds, cores }: { readonly seconds: number; readonly cores: number },
  record: Costs & Pick<TestRecord, "ageOf">,
): Suite[] {
  const passedAt = (suite: Suite): string => record.entryOf(suite)?.passedAt ?? "";
  const byAge = (a: Suite, b: Suite): number =>
    record.ageOf(b) - record.ageOf(a) || passedAt(a).localeCompare(passedAt(b));
  const chosen: Suite[] = [];
  let spare = 1.5 * seconds * cores;
  for (const suite of suites.toSorted(byAge)) {
    const { wallSeconds, cpuSeconds } = estimateOf(suite, record);
    if (spare <= 0 || wallSeconds > seconds) continue;
    chosen.push(suite);
    spare -= cpuSeconds;
  }
  return chosen;
}
