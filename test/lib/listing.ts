/** What `--list` prints. It fits into 80 columns. */
import { MAX_AGE, type TestRecord } from "./record.ts";
import type { Suite } from "./suite.ts";
import { wrap } from "./summary.ts";

const rowOf = (name: string, tier: string, date: string, wall: string, cpu: string, state: string): string =>
  `${name.padEnd(38)} ${tier.padEnd(5)} ${date.padEnd(10)} ${wall.padStart(6)} ${cpu.padStart(6)}  ${state}`.trimEnd();

/** Names the suites in their order, below their groups. */
export function listingOf(suites: readonly Suite[], record: TestRecord): string {
  const lines = suites.flatMap((suite, index) => {
    const { group, name, tier = "quick", prepares } = suite;
    const { passedAt = "never", wallSeconds = "", cpuSeconds = "", hasFailed } = record.entryOf(suite) ?? {};
    // The other tiers run for every change, and are recorded only for their costs.
    const state = hasFailed ? "failed" : tier === "slow" && record.isStale(suite) ? "stale" : "";
    const row = rowOf(`  ${name}`, tier, passedAt.slice(0, 10), `${wallSeconds}`, `${cpuSeconds}`, state);
    return [...(group === suites[index - 1]?.group ? [] : [group]), prepares ? `  ${name}` : row];
  });
  const entries = suites.flatMap((suite) => record.entryOf(suite) ?? []);
  const minutes = entries.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0) / 60;
  const cost = `Recorded suites: ${entries.length}, with ${minutes.toFixed(1)} CPU minutes in all.`;
  const notes = [cost, stalenessOf(suites, record)]
    .filter((note) => note !== false)
    .map((note) => wrap(note));
  return [rowOf("group and suite", "tier", "passed", "wall s", "CPU s", ""), ...lines, "", ...notes].join(
    "\n",
  );
}

/** Returns false if none of the suites is slow. */
export function stalenessOf(suites: readonly Suite[], record: TestRecord): string | false {
  const slow = suites.filter(({ tier }) => tier === "slow");
  const stale = slow.filter((suite) => record.isStale(suite));
  return (
    slow.length > 0 &&
    `Stale slow suites: ${stale.length} of ${slow.length}. A pass lasts for ${MAX_AGE} commits, or until a failure.`
  );
}
